"""Turns `PARSEGATE_AMQP_URL` into pika's connection parameters."""

import pika

from domain.config.servers import build_amqp_url, malformed_amqp_url
from domain.errors import BadSetting


def read_amqp_url(url: str, *, name: str, blocked_timeout_s: int | None = None) -> pika.URLParameters:
    """Parse the URL, and load the files that its `ssl_options` name. For the arguments, see `build_amqp_url`.

    Raises:
        BadSetting: the URL is unusable. The message omits it, because it contains a password.
    """
    address = build_amqp_url(url, name=name, blocked_timeout_s=blocked_timeout_s)
    try:
        return pika.URLParameters(address)
    except OSError as error:
        raise BadSetting(f"Cannot load a file that ssl_options in PARSEGATE_AMQP_URL names: {error.strerror}") from None
    except ValueError, TypeError, SyntaxError, AttributeError:  # pika evaluates options as Python literals.
        message = str(malformed_amqp_url())
        if "ssl_options" in url:
            message += ", and its options the form ?ssl_options={'cafile':'/path/ca.pem'}"
        raise BadSetting(message) from None
