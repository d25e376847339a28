"""Reads API keys, token secrets and handler secrets in the forms in which Skein reads their files."""

import codecs
import re

# The second form is what Python on Windows makes of the mark, unless the app names the encoding.
_BYTE_ORDER_MARK = re.compile("\ufeff|\xef\xbb\xbf")
_PADDING = re.compile(r"^[\s\u200b-\u200f\u2060]+|[\s\u200b-\u200f\u2060]+$")
_COMMENT_LINE = re.compile(r"#|// |; ")
_TRAILING_COMMENT = re.compile(r"(.{32,}?)\s+(?:#|// ).*")
_KEY_OF_DJANGO = re.compile(r"#\S*[^\w\s#+/=-]\S*")  # as the whole text, it is no comment


def read(content: str | bytes) -> list[str]:
    """Return the secrets of a file's content, one for each line. A rotation appends, so the newest is the last."""
    text = _BYTE_ORDER_MARK.sub("", _decode(content))
    lines = [line for raw in re.split("[\r\n]", text) if (line := _PADDING.sub("", raw))]
    if len(lines) == 1 and _KEY_OF_DJANGO.fullmatch(lines[0]):
        return lines
    return [_TRAILING_COMMENT.sub(r"\1", line) for line in lines if not _COMMENT_LINE.match(line)]


def _decode(content: str | bytes) -> str:
    if isinstance(content, str):
        return content

    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        return content.decode("utf-16" if is_utf16 else "utf-8")
    except UnicodeDecodeError:  # It carries the secret.
        raise ValueError("the secret is not text; save its file as UTF-8") from None
