"""Loads the user's SQL functions, and answers calls in the framing of the multilang protocol."""

import base64, collections.abc, datetime, decimal, inspect, json, math, os, runpy, sys
import traceback, types, typing

# Move the protocol to private descriptors: what the functions print goes to standard error, and
# their standard input is empty.
REQUESTS, ANSWERS = os.fdopen(os.dup(0), encoding="utf-8"), os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
os.dup2(os.open(os.devnull, os.O_RDONLY), 0)

SCALARS = {
    str: "STRING", int: "BIGINT", float: "DOUBLE", bool: "BOOLEAN", bytes: "BYTES",
    decimal.Decimal: "DECIMAL(38, 18)", datetime.datetime: "TIMESTAMP(3)", datetime.date: "DATE",
    datetime.time: "TIME",
}
DECODERS = {"DECIMAL": decimal.Decimal, "DOUBLE": float, "FLOAT": float, "BYTES": base64.b64decode}


class Row(tuple):
    """A row whose fields have positions and names, as in PyFlink."""

    def __new__(cls, *values, **fields):
        row = super().__new__(cls, values or fields.values())
        row.__dict__.update(fields)
        return row

    def __getitem__(self, key):
        return self.__dict__[key] if isinstance(key, str) else super().__getitem__(key)


# The classes and decorators below replace those of PyFlink, which `load` installs as fake modules.
class TypeName(str):
    def not_null(self):
        return self

    nullable = not_null


class DataTypes:
    """PyFlink's `DataTypes`. Each of its methods returns the type's name in SQL."""

    def __getattr__(self, name):
        def make(*arguments, nullable=True, **keywords):
            parts = arguments[0] if name == "ROW" else [*arguments, *keywords.values()]
            if name == "FIELD":
                return f"`{parts[0]}` {parts[1]}"
            # A boolean is `nullable`, passed by position.
            parameters = ", ".join(str(part) for part in parts if not isinstance(part, bool))
            if name in ("ROW", "ARRAY", "MAP"):
                return TypeName(f"{name}<{parameters}>")
            return TypeName(f"{name}({parameters})" if parameters else name)

        return make


class Function:
    def open(self, context):
        pass


def row_type(column_types):
    fields = (f"f{index} {column_type}" for index, column_type in enumerate(column_types))
    return f"ROW<{', '.join(fields)}>"


def table_type(row):
    """Returns an array of rows. `row` is a row type, one column's type, or a list of types."""
    if not isinstance(row, str):
        row = row_type(row)
    elif not row.upper().startswith("ROW"):
        row = row_type([row])
    return f"ARRAY<{row}>"


def udf(f=None, input_types=None, result_type=None, func_type="general", **_):
    if f is None:
        return lambda f: udf(f, input_types, result_type, func_type)
    if isinstance(f, Function):
        f.open(types.SimpleNamespace(get_job_parameter=lambda key, default: default))

    def call(*arguments):
        if func_type != "general":
            raise TypeError("a function of pandas is not supported: write one for a single row")
        return getattr(f, "eval", f)(*arguments)

    call.sql_type = result_type
    return call


def udtf(f=None, input_types=None, result_types=None, **_):
    return udf(f, input_types, table_type(result_types))


def sql_type(hint):
    """Returns the SQL type for a Python type hint."""
    origin = typing.get_origin(hint)
    parts = [sql_type(part) for part in typing.get_args(hint) if part is not type(None)]
    if origin in (collections.abc.Iterator, collections.abc.Iterable, collections.abc.Generator):
        return table_type(parts[0])
    if origin is list:
        return f"ARRAY<{', '.join(parts)}>"
    if origin is dict:
        return f"MAP<{', '.join(parts)}>"
    if origin is tuple:
        return row_type(parts)
    is_optional = len(parts) == 1
    return parts[0] if is_optional else SCALARS[hint]


def result_types(functions):
    """Yields the name and SQL type of each function that has a decorator or a usable hint."""
    for name, function in functions.items():
        if hasattr(function, "sql_type"):
            yield name, function.sql_type
        elif function.__module__ == "functions":
            try:
                yield name, sql_type(typing.get_type_hints(function)["return"])
            except (KeyError, IndexError, NameError):
                pass


def decode(kind, value):
    """Converts a value by its type: a name, or a list of a name and the types of its parts."""
    if value is None:
        return None
    if kind[0] == "ARRAY":
        return [decode(kind[1], item) for item in value]
    if kind[0] == "MAP":
        return {decode(kind[1], key): decode(kind[2], item) for key, item in value.items()}
    if kind[0] == "ROW":
        return Row(**{name: decode(part, value[name]) for part, name in zip(kind[1:], value)})
    if kind.startswith(("TIME", "DATE")):
        return decode_time(kind, value)
    name = kind.partition("(")[0]
    if name in DECODERS:
        return DECODERS[name](value)
    return int(value) if kind.endswith("INT") else value


def decode_time(kind, text):
    # A function gets times without a zone, as from PyFlink.
    text = text.removesuffix("Z")
    if "STAMP" in kind:
        return datetime.datetime.fromisoformat(text)
    return (datetime.date if kind.startswith("DATE") else datetime.time).fromisoformat(text)


def encode(value):
    """Converts a result to a value that JSON can represent."""
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, decimal.Decimal):
        return format(value, "f")
    if isinstance(value, (datetime.date, datetime.time)):
        return str(value)
    if isinstance(value, float) and not math.isfinite(value):
        return json.dumps(value)
    if isinstance(value, dict):
        return {encode(key): encode(item) for key, item in value.items()}
    is_list = isinstance(value, collections.abc.Iterable) and not isinstance(value, str)
    return [encode(item) for item in value] if is_list else value


def load(path):
    """Returns the functions of a file by their names in lower case. PyFlink is not needed."""
    for name in ("", ".table", ".table.udf", ".table.types", ".common", ".common.types"):
        module = sys.modules["pyflink" + name] = types.ModuleType("pyflink" + name)
        vars(module).update(udf=udf, udtf=udtf, DataTypes=DataTypes(), Row=Row)
        module.ScalarFunction = module.TableFunction = module.FunctionContext = Function
    sys.path.insert(0, os.path.dirname(path))
    names = runpy.run_path(path, run_name="functions")
    return {name.lower(): value for name, value in names.items() if inspect.isfunction(value)}


def evaluate(function, arguments):
    return encode(function(*(decode(kind, value) for kind, value in arguments)))


def answer(functions, name, arguments):
    """Returns the result of a call. A call without a name asks for the result types."""
    if not name:
        return dict(result_types(functions))
    if name.lower() not in functions:
        raise NameError(f"{sys.argv[1]} has no function `{name}`")
    function = functions[name.lower()]
    # Call twice, to catch a function that is not deterministic.
    first, second = (evaluate(function, arguments) for _ in range(2))
    if first != second:
        raise ValueError("two calls with the same arguments differ, so no run would repeat")
    return first


def describe(error):
    """Returns the parts of a message: the innermost line in the user's file, and the exception."""
    frames = traceback.extract_tb(error.__traceback__)
    path = sys.argv[1]
    places = [f"{path}:{frame.lineno}: " for frame in frames if frame.filename == path]
    return [*places[-1:], f"{type(error).__name__}: {error}"]


def main():
    functions = None
    for line in REQUESTS:
        request = json.loads(line, parse_float=decimal.Decimal)
        next(REQUESTS)  # The line `end`.
        # Only the handshake has this key.
        if "pidDir" in request:
            print(json.dumps({"pid": os.getpid()}), "end", sep="\n", file=ANSWERS, flush=True)
            continue
        emit = {"command": "emit", "need_task_ids": False}
        try:
            functions = functions or load(sys.argv[1])
            result = answer(functions, request["name"], request["arguments"])
            text = json.dumps({**emit, "tuple": [result]})
        except Exception as error:
            text = json.dumps({**emit, "stream": "error", "tuple": describe(error)})
        print(text, "end", '{"command":"sync"}', "end", sep="\n", file=ANSWERS, flush=True)


main()
