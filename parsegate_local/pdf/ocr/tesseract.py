"""Run the `tesseract` program on a picture, and parse its answer."""

import html
import io
import os
import re
import resource
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from PIL import Image

from parsegate_local.pdf.ocr.reading import OcrFailed, ReadLine, ReadWord
from parsegate_local.pdf.writing_systems import is_east_asian

CPU_LIMIT_S: Final = 45
"""The sandbox's timer does not count another process, so each run has a limit of the same length."""
OVER_LIMIT: Final = "It exceeded the memory or time limit."
_CANNOT_LOAD: Final = (126, 127)
"""The exit statuses with which the dynamic loader or a shell gives up."""
_OPTIONS: Final = ("tessedit_create_hocr=1", "tessedit_create_txt=1", "preserve_interword_spaces=1")
"""hOCR has the lines, boxes and confidences. Only the plain text, which follows it, shows where there are spaces."""
_END_OF_HOCR: Final = "\n  </div>\n"
_ELEMENT: Final = re.compile(r"<(?:div|span) class='(\w+)'[^>]*? title=(['\"])(.*?)\2[^>]*>(?:<\w+>)*([^<]*)")
_LINE_CLASSES: Final = frozenset({"ocr_line", "ocr_header", "ocr_caption", "ocr_textfloat"})
_FIND_BLOCKS: Final = "3"
_ONE_BLOCK: Final = "6"


def run_program(
    program: str, picture: Image.Image, folder: Path, languages: Sequence[str], *, as_one_block: bool
) -> list[ReadLine]:
    """Read a grey picture. With `as_one_block`, the engine looks for no columns, and takes nothing for a figure.

    Raises:
        OcrFailed: the program failed, or exceeded a limit.
    """
    command = [program, "stdin", "stdout", "--tessdata-dir", str(folder), "-l", "+".join(languages)]
    command += ["--psm", _ONE_BLOCK if as_one_block else _FIND_BLOCKS]
    for option in _OPTIONS:
        command += ["-c", option]
    pixels = io.BytesIO()
    picture.save(pixels, "PPM")
    try:
        done = subprocess.run(  # noqa: S603 - the languages are the names of installed files
            command,
            input=pixels.getvalue(),
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env={**os.environ, "OMP_THREAD_LIMIT": "1"},
            preexec_fn=_limit_time,
            check=False,
        )
    except OSError as error:
        raise OcrFailed(f"{program} could not be started: {error.strerror}.") from error
    if -done.returncode in {signal.SIGKILL, signal.SIGXCPU}:
        raise OcrFailed(OVER_LIMIT)
    if done.returncode in _CANNOT_LOAD:
        raise OcrFailed(f"{program} needs a file that is missing, or that PARSEGATE_SANDBOX keeps it from reading.")
    if done.returncode:
        raise OcrFailed(f"Check the language data in {folder}.")
    return _parse(done.stdout.decode(errors="replace"))


def used_cpu_s() -> float:
    """Return the CPU time of all runs so far."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def _limit_time() -> None:
    """Make the new process end at the time limit. It inherits the other limits, and ends with its parent's group."""
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_LIMIT_S, CPU_LIMIT_S))


def _parse(output: str) -> list[ReadLine]:
    hocr, _, plain = output.partition(_END_OF_HOCR)
    lines: list[ReadLine] = []
    begins_block = True
    for kind, _, title, content in _ELEMENT.findall(hocr):
        if kind == "ocr_carea":
            begins_block = True
        elif kind in _LINE_CLASSES:
            lines.append(_line(_properties(title), begins_block=begins_block))
            begins_block = False
        elif kind == "ocrx_word" and (text := html.unescape(content).strip()):
            lines[-1].words.append(_word(_properties(title), text))
    _mark_attached(lines, plain)
    return [line for line in lines if line.words]


def _properties(title: str) -> dict[str, list[float]]:
    """Parse a title such as ``bbox 1 2 3 4; x_size 50``."""
    return {name: list(map(float, values)) for name, *values in map(str.split, title.split(";"))}


def _line(properties: dict[str, list[float]], *, begins_block: bool) -> ReadLine:
    left, top, right, bottom = properties["bbox"]
    slope, offset = properties.get("baseline", (0.0, 0.0))
    (size,) = properties.get("x_size", (bottom - top,))
    baseline = bottom + offset + slope * (right - left) / 2
    return ReadLine(left, top, right, bottom, [], baseline, size, begins_block, is_sideways="textangle" in properties)


def _word(properties: dict[str, list[float]], text: str) -> ReadWord:
    left, top, right, bottom = properties["bbox"]
    return ReadWord(left, top, right, bottom, text, properties["x_wconf"][0] / 100)


def _mark_attached(lines: list[ReadLine], plain: str) -> None:
    """Follow the words through the plain text, to see which have no space before them.

    Only East Asian text is split without spaces. Elsewhere, the plain text lacks some that the page has.
    """
    position = 0
    for line in lines:
        before = " "
        for word in line.words:
            start = plain.find(word.text, position)
            if start >= 0:
                word.is_attached = start == position and any(map(is_east_asian, (before, word.text[0])))
                position = start + len(word.text)
            before = word.text[-1]
