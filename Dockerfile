# One image for every service. The command selects it: gateway, worker, clock, simulator or db migrate.
FROM python:3.15-slim AS build

ENV PIP_NO_CACHE_DIR=1 PIP_DISABLE_PIP_VERSION_CHECK=1
WORKDIR /srv/parsegate
RUN python -m venv /opt/parsegate

# Install dependencies first, so that this layer stays cached when the source changes.
COPY requirements/runtime.txt requirements/
RUN /opt/parsegate/bin/pip install --require-hashes -r requirements/runtime.txt
# pillow-heif bundles an encoder under the GPL. To leave the package out: docker build --build-arg HEIC=no .
ARG HEIC=yes
RUN if [ "$HEIC" = no ]; then /opt/parsegate/bin/pip uninstall --yes pillow-heif; fi

COPY pyproject.toml README.md LICENSE ./
COPY domain domain
COPY models models
COPY llamaparse llamaparse
COPY parsegate_local parsegate_local
COPY actors actors
COPY gateway gateway
COPY parsegate_client parsegate_client
COPY parsegate parsegate
RUN /opt/parsegate/bin/pip install --no-deps --no-build-isolation .

# The runtime image contains only the installed environment.
FROM python:3.15-slim

ENV PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 PATH=/opt/parsegate/bin:$PATH
# Tesseract with English. For more: docker build --build-arg OCR_PACKAGES="tesseract-ocr-deu tesseract-ocr-rus" .
ARG OCR_PACKAGES=""
RUN apt-get update && apt-get install -y --no-install-recommends tesseract-ocr tesseract-ocr-eng $OCR_PACKAGES \
    && rm -rf /var/lib/apt/lists/*
# The base image has no bytecode, and a read-only container cannot cache it, so every process would compile it again.
RUN python -m compileall -q -x '/(tests?|site-packages)/' "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
COPY --from=build /opt/parsegate /opt/parsegate

# Run as an unprivileged user. Only /data and /tmp need to be writable.
RUN useradd --system --no-create-home parsegate && install -d -o parsegate -g parsegate -m 0700 /data
USER parsegate
WORKDIR /data
VOLUME /data
EXPOSE 8080

ENTRYPOINT ["parsegate"]
CMD ["gateway", "--host", "0.0.0.0", "--port", "8080"]
