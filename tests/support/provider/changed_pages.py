"""Renumbers or omits pages in the provider's results."""

from tests.support.serving_site import changing_results


def page_lists(response):
    return [response[name]["pages"] for name in ("markdown", "text", "items", "metadata") if response.get(name)]


def number_from_one(response):
    for pages in page_lists(response):
        for number, page in enumerate(pages, 1):
            page["page_number"] = number


def omitting(number):
    def omit(response):
        for pages in page_lists(response):
            pages[:] = [page for page in pages if page["page_number"] != number]

    return changing_results(omit)
