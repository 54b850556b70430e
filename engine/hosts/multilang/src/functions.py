"""Loads a file of functions, and answers calls in the framing of the multilang protocol."""

import base64, collections.abc, datetime, decimal, inspect, json, math, os, runpy, sys
import traceback, types, typing

# The functions may print, and must not read the requests.
REQUESTS, ANSWERS = os.fdopen(os.dup(0), encoding="utf-8"), os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
os.dup2(os.open(os.devnull, os.O_RDONLY), 0)

SCALARS = {
    str: "STRING", int: "BIGINT", float: "DOUBLE", bool: "BOOLEAN", bytes: "BYTES",
    decimal.Decimal: "DECIMAL(38, 18)", datetime.datetime: "TIMESTAMP(3)", datetime.date: "DATE",
    datetime.time: "TIME",
}


class Row(tuple):
    """A row whose fields have positions and names, as in PyFlink."""

    def __new__(cls, *values, **fields):
        row = super().__new__(cls, values or fields.values())
        row.__dict__.update(fields)
        return row

    def __getitem__(self, key):
        return self.__dict__[key] if isinstance(key, str) else super().__getitem__(key)


class TypeName(str):
    def not_null(self):
        return self

    nullable = not_null


class DataTypes:
    def __getattr__(self, name):
        def make(*parts, nullable=True, **named):
            parts = parts[0] if name == "ROW" else [*parts, *named.values()]
            inner = ", ".join(str(part) for part in parts if not isinstance(part, bool))
            if name == "FIELD":
                return f"`{parts[0]}` {parts[1]}"
            form = "{}<{}>" if name in ("ROW", "ARRAY", "MAP") else "{}({})" if inner else "{}"
            return TypeName(form.format(name, inner))

        return make


class Function:
    def open(self, context):
        pass


def row_type(columns):
    return "ROW<" + ", ".join(f"f{at} {of}" for at, of in enumerate(columns)) + ">"


def table_type(row):
    row = row if isinstance(row, str) else row_type(row)
    return f"ARRAY<{row if row.upper().startswith('ROW') else row_type([row])}>"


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
    origin = typing.get_origin(hint)
    inner = [sql_type(of) for of in typing.get_args(hint) if of is not type(None)]
    if origin in (collections.abc.Iterator, collections.abc.Iterable, collections.abc.Generator):
        return table_type(inner[0])
    if origin in (list, dict):
        return f"{'ARRAY' if origin is list else 'MAP'}<{', '.join(inner)}>"
    return row_type(inner) if origin is tuple else inner[0] if len(inner) == 1 else SCALARS[hint]


def result_types(functions):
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
        return Row(**{name: decode(of, value[name]) for of, name in zip(kind[1:], value)})
    if kind.startswith(("TIME", "DATE")):
        whole, _, fraction = value.rstrip("Z").partition(".")
        of = datetime.datetime if "STAMP" in kind else getattr(datetime, kind[:4].lower())
        return of.fromisoformat(whole + (f".{fraction:0<6.6}" if fraction else ""))
    numbers = {"DECIMAL": decimal.Decimal, "DOUBLE": float, "FLOAT": float}
    convert = {**numbers, "BYTES": base64.b64decode}.get(kind.partition("(")[0])
    return convert(value) if convert else int(value) if kind.endswith("INT") else value


def encode(value):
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
    return {name.lower(): of for name, of in names.items() if inspect.isfunction(of)}


def answer(functions, name, arguments):
    if not name:
        return dict(result_types(functions))
    if name.lower() not in functions:
        raise NameError(f"{sys.argv[1]} has no function `{name}`")
    function = functions[name.lower()]
    first, second = (encode(function(*(decode(*of) for of in arguments))) for _ in range(2))
    if first != second:
        raise ValueError("two calls with the same arguments differ, so no run would repeat")
    return first


def main():
    functions = None
    for line in REQUESTS:
        request = json.loads(line, parse_float=decimal.Decimal)
        next(REQUESTS)
        if "pidDir" in request:
            print(json.dumps({"pid": os.getpid()}), "end", sep="\n", file=ANSWERS, flush=True)
            continue
        emit = {"command": "emit", "need_task_ids": False}
        try:
            functions = functions or load(sys.argv[1])
            result = answer(functions, request["name"], request["arguments"])
            text = json.dumps({**emit, "tuple": [result]})
        except Exception as error:
            frames = traceback.extract_tb(error.__traceback__)
            own = [f"{of.filename}:{of.lineno}: " for of in frames if of.filename == sys.argv[1]]
            why = [*own[-1:], f"{type(error).__name__}: {error}"]
            text = json.dumps({**emit, "stream": "error", "tuple": why})
        print(text, "end", '{"command":"sync"}', "end", sep="\n", file=ANSWERS, flush=True)


main()
