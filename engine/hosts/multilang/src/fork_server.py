"""Forks children from an interpreter that has imported their libraries. It runs no user code.

A request is a line of JSON: the name of a function, and its arguments. The reply is a number, or
null if the caller must do without this server. `purity.py` precedes this text.
"""

# Importing these starts no thread, opens no connection and draws nothing that a fork would keep.
PRELOADED = {*PURE_MODULES, *"inspect os random runpy subprocess threading traceback types".split()}
LIBRARIES = {"pystorm", "streamparse"}
HOLD_SECONDS = 0.1


def search_folder(arguments):
    """Returns the first entry of `sys.path` for a command line."""
    script = arguments[0]
    return {"-c": "", "-m": os.getcwd()}.get(script, os.path.dirname(os.path.realpath(script)))


@functools.cache
def preload(*arguments):
    """Does the first imports of a program. Any other code may change `sys.path` for later ones."""
    if arguments[0] == "-m":
        names = ["runpy", arguments[1]]
    else:
        tree = parse(arguments[1] if arguments[0] == "-c" else read_source(arguments[0]))
        statements = tree.body[ast.get_docstring(tree) is not None:]
        names = [name for node in statements for name in imported(node) or [""]]
    packages = set()
    for package in (name.partition(".")[0] for name in names):
        if package in PRELOADED:
            packages.add(__import__(package).__name__)
        elif package not in getattr(sys, "stdlib_module_names", ()):
            break
    gc.freeze()
    return packages


def hold_output():
    """Writes all answers of an exchange at once, before the next read: each write wakes the reader.

    A timer writes those of a child that is slow or hangs.
    """
    source, sink = (getattr(file.buffer, "raw", file.buffer) for file in (sys.stdin, sys.stdout))
    held, read = open(1, "wb", 1 << 16, closefd=False), source.readinto

    def flush(*_):
        try:
            held.flush()
        except RuntimeError:  # The timer has interrupted a write.
            pass

    @atexit.register
    def release():
        signal.setitimer(signal.ITIMER_REAL, 0)
        del sink.write
        flush()

    # Buffer all writes, and flush them before each read.
    sink.write, source.readinto = held.write, lambda buffer: flush() or read(buffer)
    signal.signal(signal.SIGALRM, flush)
    signal.setitimer(signal.ITIMER_REAL, HOLD_SECONDS, HOLD_SECONDS)


def fork(arguments, pipes, is_pure):
    """Returns the id of a child whose standard streams are these descriptors of the caller."""
    preload(*arguments)
    # A fork is unsafe if the program's folder shadows an imported module, or a thread is running.
    own = {name.removesuffix(".py") for name in os.listdir(search_folder(arguments) or ".")}
    if any(name in sys.modules for name in own) or len(os.listdir("/proc/self/task")) > 1:
        return None
    modes = os.O_RDONLY, os.O_WRONLY, os.O_WRONLY
    pipes = [os.open(f"/proc/{os.getppid()}/fd/{pipe}", mode) for pipe, mode in zip(pipes, modes)]
    pid = os.fork()
    for stream, pipe in enumerate(pipes):
        if pid == 0:
            os.dup2(pipe, stream)
        os.close(pipe)
    try:
        os.setpgid(pid, pid)
    except OSError:  # Both processes try, and the other one was first.
        pass
    # The child for SQL functions answers on another descriptor. Its standard output is its log.
    if pid == 0 and is_pure and arguments[0] != "-c":
        hold_output()
    return pid


def wait(pid):
    return os.waitpid(pid, 0)[1]


def serve():
    """Returns only in a child, with its arguments."""
    functions = dict(pid=os.getpid, purity=purity, ignores_acks=ignores_acks, fork=fork, wait=wait)
    with open(0, "rb", closefd=False) as requests:
        for line in requests:
            name, *arguments = json.loads(line)
            try:
                reply = functions[name](*arguments)
            except Exception:
                reply = None
            if (name, reply) == ("fork", 0):
                return arguments[0]
            print(json.dumps(reply), flush=True)
    sys.exit()


def run(arguments):
    """Does what the interpreter does with a command line."""
    first, *rest = arguments
    # Forget the libraries that were preloaded only for other programs.
    if not LIBRARIES & preload(*arguments):
        for name in [name for name in sys.modules if name.partition(".")[0] in LIBRARIES]:
            del sys.modules[name]
    # Since Python 3.13, a traceback would quote this server's text for any code from a string.
    if linecache := sys.modules.get("linecache"):
        linecache.clearcache()
        getattr(linecache, "_interactive_cache", {}).clear()
    main = sys.modules["__main__"] = type(sys)("__main__")
    main.__builtins__ = __builtins__
    sys.path.insert(0, search_folder(arguments))
    sys.argv[:] = [first, *rest[first in ("-c", "-m"):]]
    if hasattr(sys, "orig_argv"):
        sys.orig_argv[-2:] = arguments
    try:
        if first == "-m":
            sys.modules["runpy"]._run_module_as_main(rest[0])
        elif first == "-c":
            exec(rest[0], vars(main))
        else:
            main.__file__, main.__cached__ = os.path.join(os.getcwd(), first), None
            exec(compile(read_source(first), main.__file__, "exec"), vars(main))
    except Exception as error:
        # Leave this function's frame out of the traceback.
        frames = error.__traceback__.tb_next
        sys.excepthook(type(error), error.with_traceback(frames), frames)
        sys.exit(1)


run(serve())
