"""JSON with the types that a row of a database has."""

import datetime
import json
from collections.abc import Mapping
from decimal import Decimal
from typing import Any
from uuid import UUID


def _convert(value: object) -> object:
    match value:
        case UUID() | Decimal():
            return str(value)
        case datetime.date() | datetime.time():
            return value.isoformat()
        case Mapping():
            return dict(value)
    raise TypeError(f"a value of type {type(value).__name__} has no form in JSON; convert it to a dict, list or string")


_to_text = json.JSONEncoder(separators=(",", ":"), allow_nan=False, ensure_ascii=False, default=_convert).encode


def dumps(value: object) -> bytes:
    return _to_text(value).encode(errors="backslashreplace")  # Half of an emoji becomes an escape of JSON.


def _integer(digits: str) -> int | Decimal:
    try:
        return int(digits)
    except ValueError:  # Python refuses thousands of digits, and one such payload must not end a subscription.
        return Decimal(digits)


def loads(text: bytes) -> Any:
    return json.loads(text, parse_int=_integer)
