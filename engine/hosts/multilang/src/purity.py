"""Classifies what a program's answers can depend on, from its source. When unsure: impure."""

import sys

# A file of the user must not replace one of these modules.
sys.path.remove("")
import ast, atexit, builtins, functools, gc, json, os, signal, warnings

# As `Purity` in Rust. Answers depend on: anything; the requests and the hash seed; the requests;
# the arguments of one call.
IMPURE, SEEDED, PURE, STATELESS = range(4)

# The modules that a pure program may import. If some members are listed, it may use only those.
PURE_MODULES = {
    **dict.fromkeys("""__future__ abc base64 bisect collections collections.abc copy csv dataclasses
        datetime decimal enum fractions functools hashlib heapq itertools json math re string struct
        typing unicodedata urllib.parse zlib""".split()),
    **dict.fromkeys(
        "pystorm pystorm.bolt pystorm.spout streamparse streamparse.bolt streamparse.spout".split(),
        {"BatchingBolt", "Bolt", "ReliableSpout", "Spout", "Stream", "Tuple"},
    ),
    **dict.fromkeys(
        ["pyflink.common", "pyflink.table", "pyflink.table.udf"],
        {"DataTypes", "Row", "ScalarFunction", "TableFunction", "udf", "udtf"},
    ),
    "logging": {"getLogger", "debug", "info", "warning", "error", "exception"},
    "operator": {"itemgetter"},
    "pathlib": {"Path"},
    "sys": {"argv", "exit", "maxsize", "stderr"},
    "time": {"sleep"},
}
PURE_BUILTINS = set("""abs all any bin bool bytearray bytes chr classmethod dict divmod enumerate
    filter float format hex int isinstance iter len list map max min next object ord pow print
    property range repr reversed round slice sorted staticmethod str sum super tuple zip
    __name__""".split())
HASHING_BUILTINS = {"frozenset", "hash", "set"}
# The context of `decimal` outlasts a call.
CONTEXT_FUNCTIONS = {"getcontext", "setcontext"}
# Members of the allowed modules and their objects that reach the clock, the file system, the
# process, the protocol, or another module.
IMPURE_MEMBERS = set("""now today utcnow
    chmod copy_into glob hardlink_to iterdir lchmod link_to lstat mkdir move move_into open rename
    rglob rmdir stat symlink_to touch unlink walk write_bytes write_text
    addFilter addHandler handlers makeRecord pid
    _run is_heartbeat read_command read_handshake read_message read_tuple send_message serializer
    _os _sys _thread bltns builtins codecs inspect logging operator os sys time
    pathlib pystorm streamparse""".split())


def read_source(path):
    with open(path, "rb") as file:
        return file.read()


def parse(source):
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return ast.parse(source)


def imported(node):
    if isinstance(node, ast.ImportFrom):
        return ["." * node.level + (node.module or "")]
    return [alias.name for alias in node.names] if isinstance(node, ast.Import) else []


def is_pure_member(name, module=None):
    if PURE_MODULES.get(module):
        return name in PURE_MODULES[module]
    is_special = name.startswith("__") and name not in ("__init__", "__name__")
    return not (is_special or name == "*" or name in IMPURE_MEMBERS)


def only_reads(call):
    """Whether a call of `open` reads, and not from standard input."""
    modes = call.args[1:2] + [named.value for named in call.keywords if named.arg in ("mode", None)]
    # Reject `*arguments`, which could hide a mode, and the file descriptor 0.
    is_plain = not any(ast.unparse(argument)[0] in "*0" for argument in call.args)
    return is_plain and all(getattr(mode, "value", None) in ("r", "rb", "rt") for mode in modes)


def is_pure(node, parent, modules):
    """Whether a node is allowed in a pure program. `modules` maps local names to modules."""
    is_called = getattr(parent, "func", None) is node
    if isinstance(node, ast.ImportFrom):
        return all(is_pure_member(alias.name, node.module) for alias in node.names)
    if isinstance(node, ast.Import):
        # Another file could import the new name, and use all members.
        return not any(alias.asname and PURE_MODULES.get(alias.name) for alias in node.names)
    if isinstance(node, ast.FunctionDef):
        return node.name not in IMPURE_MEMBERS | {"__del__", "run"}
    if isinstance(node, ast.Attribute):
        # `Path.replace` moves a file, and `str.replace` has two arguments.
        moves = node.attr == "replace" and not (is_called and len(parent.args) != 1)
        return is_pure_member(node.attr) and not moves
    if isinstance(node, ast.Constant):
        return not str(node.value).startswith(("/dev", "/proc", "/sys"))
    if not isinstance(node, ast.Name):
        return True
    if node.id in modules:
        return isinstance(parent, ast.Attribute) and is_pure_member(parent.attr, modules[node.id])
    if node.id == "open":
        return is_called and only_reads(parent)
    is_builtin = node.id.islower() and hasattr(builtins, node.id) or node.id == "__builtins__"
    return not is_builtin or node.id in PURE_BUILTINS | HASHING_BUILTINS


def may_hash(node, parent):
    """Whether a node may make a set, whose order depends on the seed. `a.keys() - b` is one."""
    if isinstance(node, ast.Call) and getattr(node.func, "attr", None) in ("keys", "items"):
        consumer = getattr(getattr(parent, "func", None), "id", None)
        if consumer in ("max", "min", "next"):  # These can return one of several arguments.
            return len(parent.args) != 1
        return getattr(parent, "iter", None) is not node and consumer not in PURE_BUILTINS
    if getattr(node, "attr", None) in ("keys", "items"):  # The method may be called elsewhere.
        return getattr(parent, "func", None) is not node
    if isinstance(node, (ast.Attribute, ast.alias)):  # `collections.abc` and `typing` have sets.
        return (node.name if isinstance(node, ast.alias) else node.attr).endswith(("Set", "View"))
    return isinstance(node, (ast.Set, ast.SetComp)) or getattr(node, "id", None) in HASHING_BUILTINS


# Whether an expression is known to create no mutable object.
def is_immutable(node):
    if not isinstance(node, ast.Call):
        is_tuple = isinstance(node, ast.Tuple) and all(map(is_immutable, node.elts))
        return is_tuple or isinstance(node, (ast.Constant, ast.Lambda, ast.Name))
    functions = node.args[:1] + [named.value for named in node.keywords if named.arg in ("f", None)]
    is_known = ast.unparse(node.func) in ("Decimal", "decimal.Decimal", "re.compile", "udf", "udtf")
    return is_known and all(map(is_immutable, functions))


def may_remember(node, parent):
    """Whether a node may keep something from one call of a function for the next."""
    if isinstance(node, ast.FunctionDef):
        return not all(
            isinstance(decorator, ast.Call) and is_immutable(decorator)
            for decorator in node.decorator_list
        )
    if isinstance(node, ast.arguments):
        return not all(map(is_immutable, filter(None, node.defaults + node.kw_defaults)))
    if isinstance(node, ast.alias):
        return node.name in CONTEXT_FUNCTIONS
    if isinstance(parent, ast.Module):
        return not (imported(node) or is_immutable(getattr(node, "value", None)))
    if isinstance(node, ast.Attribute):
        return not isinstance(node.ctx, ast.Load) or node.attr in CONTEXT_FUNCTIONS
    return isinstance(node, (ast.Global, ast.Nonlocal))


def sources(script):
    """Yields the nodes of a script, and of each module beside it that it imports."""
    folder, paths = os.path.dirname(os.path.realpath(script)), [script]
    # `paths` grows during the loop, as imports of the user's own modules are found.
    for path in paths:
        nodes = list(ast.walk(parse(read_source(path))))
        for name in (name for node in nodes for name in imported(node)):
            own = os.path.join(folder, name.partition(".")[0])
            if os.path.isdir(own) or not (os.path.exists(own + ".py") or name in PURE_MODULES):
                raise ImportError(f"{name} may be impure")
            paths += filter(os.path.exists, {own + ".py"} - set(paths))
        yield nodes


def purity(script):
    result = STATELESS
    for nodes in sources(script):
        aliases = [alias for node in nodes if isinstance(node, ast.Import) for alias in node.names]
        modules = {alias.asname or alias.name.partition(".")[0]: alias.name for alias in aliases}
        for parent in nodes:
            for node in ast.iter_child_nodes(parent):
                if not is_pure(node, parent, modules):
                    return IMPURE
                if may_hash(node, parent):
                    result = SEEDED
                elif may_remember(node, parent):
                    result = min(result, PURE)
    return result


def ignores_acks(script):
    """Returns 1 if a pure program leaves acks to the library's `Spout`, which does nothing."""
    nodes = [node for nodes in sources(script) for node in nodes]
    words = {word for node in nodes for word in vars(node).values() if isinstance(word, str)}
    return int("Spout" in words and not words & {"ack", "ReliableSpout", "__getattribute__"})
