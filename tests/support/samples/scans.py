"""Pictures of text, for the tests of OCR."""

import base64
import io

from PIL import Image, ImageFont

from bench.scan_pages import draw_text
from tests.support.samples.documents import new_pdf

HEIC = base64.b64decode(
    "AAAAHGZ0eXBoZWljAAAAAG1pZjFoZWljbWlhZgAAAVZtZXRhAAAAAAAAACFoZGxyAAAAAAAAAABwaWN0AAAAAAAAAAAAAAAAAAAAACJpbG9jAAAA"
    "AERAAAEAAQAAAAABegABAAAAAAAAAy0AAAAjaWluZgAAAAAAAQAAABVpbmZlAgAAAAABAABodmMxAAAAAA5waXRtAAAAAAABAAAA1mlwcnAAAAC3"
    "aXBjbwAAAHhodmNDAQNwAAAAkAAAAAAAHvAA/P34+AAADwNgAAEAGEABDAH//wNwAAADAJAAAAMAAAMAHroCQGEAAQArQgEBA3AAAAMAkAAAAwAA"
    "AwAeoBwgQWW6kkprm4CGgwIAAAMAMgAAAwACEGIAAQAHRAHBcrAiQAAAABNjb2xybmNseAABAA0ABoAAAAAUaXNwZQAAAAAAAADgAAAAQAAAABBw"
    "aXhpAAAAAAMICAgAAAAXaXBtYQAAAAAAAAABAAEEgQIDBAAAAzVtZGF0AAADKSgBrwxgNGsNv0NDLxp3cJIBh/9/rsgusB4wsVdZYsZzM2D8ddxQ"
    "ACAJRAWjaM1n422sVsYsJT7hFXhnk/xU9tVNcdLACR+4tsCzamlYU1lotn2RheopyTOlUXZH/zQ9x9XRjeFObxMIeeo6Rd1p6DLKk8SGPFrxW4TD"
    "LjIitLqfFiTmInvLXolQbrmLDmiJAZaAFYvNO2RYAHDKkqgJhOlBANrjWHilT6HRGOBhR0scUxL6MOlNc8LABJo/GN8Yra1OX4b0jyPU5CkxZ7j6"
    "tIjDBdUyWq2vOSSf3iUdpRIk2RxiL5vNSFHbiWThYcHjUgsrjxDfnWXgJzePylByIUQAZR7xJ9PTFGUhyu6yVmVnjLv3XUTqQ3oJCb+uahARXh87"
    "1h0GWCV9xofZC3MigSxP1LkMji9upThHPKKAdBjnjB8CGVIRsETDNn1wOpfCFumNESQl2KaoGA32rEGjW3yIiD/db8HYT9XgKwUR5HqdxUk4YLsn"
    "+EVC11UB64OSXoeqWsL2ZojwoWOT1H3V6k4NIFRVDFfonm5kYROQN6x2+3pTnVuGpQxoyh9qyna5jMuwr4qbcjsEZ/V8bVBO9F/4cuIR4NCB0PMQ"
    "UX7SxKet2TvcKAV1z/GDTqu1HNmgPZoFs9Y0W7fQ3IQGsxg2AzQTdib4pWfBzIaGnTuWWhF0Uk8tu5vaCnulSCl2GK9UwC30Fd9M7kNozbHac9VC"
    "l18jc0bTKOCEtMNCFpp8H1dKtU4JIt/DjBGvUWV3Dwxye/mAl3DohkcYthKWHGogcji8k+mhsbQAwkCXsx/xTrnjdCMbM7SsTkup6P2s/Hj6UzZX"
    "o02frPyEOBEQOVzlXcaSsbsG0Ge1tRLeOiJcsnk2oddUhhow/Rb17i3O0V3000umcYyx1jfq6KTeC2v9Otwa7UjKRYY6LPqiKPgBWUXZqYmroOK1"
    "4gkGx5XD2fhKvN2HTWKSfo2ixQiAFQL6oXqiIF25iNzzIlzhVVAxZLMFBaAsPe2/Zl6HhQv+iXHTJ7pS7ymTky+v8IiUEWDc5paO3h/kR9Mh+CtR"
    "6G6K0MXFgCjkhO1lFMFA"
)
"""The words "Due on Friday", encoded once with libheif, because the project has no HEIC encoder."""


def photo(*lines: str, size: int = 30) -> Image.Image:
    """Lines in the Latin, Cyrillic or Chinese script."""
    return draw_text(list(lines), ImageFont.truetype("wqy-microhei.ttc", size))


def encoded(picture: Image.Image, kind: str = "PNG", **options: object) -> bytes:
    output = io.BytesIO()
    picture.save(output, kind, **options)
    return output.getvalue()


def scanned_pdf(*pictures: Image.Image, stamp: str = "") -> bytes:
    """A page for each picture, at 300 dots per inch."""
    pdf = new_pdf()
    for picture in pictures:
        width, height = (pixels * 25.4 / 300 for pixels in picture.size)
        pdf.add_page(format=(width, height))
        pdf.image(picture, x=0, y=0, w=width)
        if stamp:
            pdf.set_font("Helvetica", size=4)
            pdf.text(2, height - 1, stamp)
    return bytes(pdf.output())
