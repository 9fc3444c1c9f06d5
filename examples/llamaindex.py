"""Loads documents with LlamaIndex's own reader, through Parsegate.

    pip install llama-parse  # in a separate environment: it needs an older llama-cloud
    PARSEGATE_TOKEN=$(cat uploads-token) python examples/llamaindex.py policy.pdf

Only the API key and the base URL differ from using LlamaCloud directly.
"""

import os
import sys

from llama_parse import LlamaParse

if __name__ == "__main__":
    url = os.environ.get("PARSEGATE_URL", "http://127.0.0.1:8080")
    # By default the reader skips failed documents and only prints the error.
    reader = LlamaParse(api_key=os.environ["PARSEGATE_TOKEN"], base_url=url, ignore_errors=False)
    for page in reader.load_data(sys.argv[1:]):
        print(page.text)
