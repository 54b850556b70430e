"""Converts between Python values and Stormglass's row files."""

import json
import math
import os
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, date, datetime, time
from decimal import Decimal
from numbers import Integral
from typing import Any, TypedDict
from uuid import UUID

File = str | os.PathLike[str]
Row = dict[str, Any]
Rows = File | Iterable[Mapping[str, object]] | Iterable[str]
"""A file, dicts keyed by column name, or raw records in the format of their table."""


class Column(TypedDict):
    name: str
    type: str | None
    # The element of an ARRAY, the fields of a ROW, or the key and the value of a MAP.
    parts: list[Column]


def to_json(value: object, encode_bytes: Callable[[bytes], bytes]) -> str:
    """Writes a value. `json.dumps` cannot write a `Decimal` as a number with all its digits."""
    if isinstance(value, Mapping):
        fields = (
            f"{_quoted(to_json(key, encode_bytes))}:{to_json(item, encode_bytes)}"
            for key, item in value.items()
        )
        return "{" + ",".join(fields) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + ",".join(to_json(item, encode_bytes) for item in value) + "]"
    if isinstance(value, (float, Decimal)) and not math.isfinite(value):
        return _quoted(json.dumps(float(value)))
    if isinstance(value, Decimal):
        return f"{value:f}"
    if isinstance(value, bytes):
        return _quoted(encode_bytes(value).decode())
    if isinstance(value, (datetime, time)) and value.microsecond % 1000:
        raise ValueError(f"{value} has microseconds, but the simulation has milliseconds: round it")
    if isinstance(value, datetime):
        # As Stormglass prints it, so that a missing and an unexpected row line up.
        return _quoted(value.isoformat(" ", "milliseconds"))
    if isinstance(value, (date, time, UUID)):
        return _quoted(str(value))
    if value is None or isinstance(value, (bool, float, str)):
        return json.dumps(value, ensure_ascii=False)
    if isinstance(value, Integral):
        return str(int(value))
    raise TypeError(f"{value!r} has no SQL type: convert it to a string, a number or a datetime")


def _quoted(text: str) -> str:
    return text if text.startswith('"') else json.dumps(text)


def read_tables(lines: Iterable[str], sinks: Mapping[str, list[Column]]) -> dict[str, list[Row]]:
    """Reads the output of `--rows FILE --final`."""
    tables: dict[str, list[Row]] = {sink: [] for sink in sinks}
    for line in lines:
        entry = json.loads(line, parse_float=Decimal)
        row, columns = entry["row"], sinks[entry["sink"]]
        present = (column for column in columns if column["name"] in row)
        tables[entry["sink"]].append(
            {column["name"]: _typed(row[column["name"]], column) for column in present}
        )
    return tables


# Converts a JSON value to the Python type that matches the SQL type of its column.
def _typed(value: Any, column: Column) -> Any:
    kind, parts = column["type"], column["parts"]
    if value is None or kind is None:
        return _untyped(value)
    if kind == "ARRAY":
        return [_typed(item, parts[0]) for item in value]
    if kind == "ROW":
        return {part["name"]: _typed(item, part) for item, part in zip(value, parts)}
    if kind == "MAP":
        keys, values = parts
        entries = [(_typed(key, keys), _typed(item, values)) for key, item in value]
        # A list or a dict cannot be the key of a dict.
        return entries if keys["parts"] else dict(entries)
    parse = _PARSERS.get(kind.partition("(")[0])
    return parse(value) if parse else _untyped(value)


# Converts a JSON value without a known SQL type. Its decimals become floats.
def _untyped(value: Any) -> Any:
    if isinstance(value, list):
        return [_untyped(item) for item in value]
    if isinstance(value, dict):
        return {key: _untyped(item) for key, item in value.items()}
    return float(value) if isinstance(value, Decimal) else value


_PARSERS: dict[str, Callable[[Any], object]] = {
    "DECIMAL": Decimal,
    "FLOAT": float,
    "DOUBLE": float,
    "BYTES": bytes.fromhex,
    "DATE": date.fromisoformat,
    "TIME": time.fromisoformat,
    "TIMESTAMP": datetime.fromisoformat,
    "TIMESTAMP_LTZ": lambda text: datetime.fromisoformat(text).replace(tzinfo=UTC),
}
