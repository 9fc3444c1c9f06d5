"""The screens, colour schemes and other parameters that the browser tests share."""

from typing import Final

import pytest

WIDE: Final = {"width": 1280, "height": 900}
NARROW: Final = {"width": 375, "height": 812}

SOON_MS: Final = 15_000
"""The page asks again every three seconds; a busy machine may take longer."""
HOSTILE: Final = "<img src=x onerror=alert(1)><script>alert(2)</script>"
BOTH_WAYS: Final = pytest.mark.parametrize(
    "visit",
    [pytest.param({"viewport": WIDE}, id="mouse"), pytest.param({"viewport": NARROW}, id="keys-375")],
    indirect=True,
)

LOOKS: Final = [
    pytest.param({"viewport": size, "color_scheme": scheme}, id=f"{name}-{scheme}")
    for name, size in (("wide", WIDE), ("narrow", NARROW))
    for scheme in ("light", "dark")
]
PHONE_AND_DESKTOP = pytest.mark.parametrize(
    "visit",
    [{"viewport": {"width": width, "height": 800}} for width in (375, 1280)],
    ids=["375", "1280"],
    indirect=True,
)
