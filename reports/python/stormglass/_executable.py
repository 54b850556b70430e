"""Finds and calls the executable."""

import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from importlib import metadata
from pathlib import Path
from typing import Any

from ._results import StormglassError

__tracebackhide__ = True

JSON_VERSION = 1
# The exit codes for passed, failed and inconclusive. Any other code is an error.
_VERDICT_CODES = (0, 1, 2)
# Tests can change the working directory, but the user's shell stays here.
_START_FOLDER = Path.cwd()
# First in PATH, so that a job's `python3` has the libraries of the tests.
_PYTHON_FOLDER = os.path.dirname(sys.executable)


@cache
def _executable_of_wheel() -> str | None:
    with suppress(metadata.PackageNotFoundError):
        for file in metadata.files("stormglass") or []:
            if file.name in ("stormglass", "stormglass.exe"):
                return shutil.which(os.path.normpath(file.locate()))
    return None


def _executable() -> str:
    name = os.environ.get("STORMGLASS_PROGRAM") or _executable_of_wheel() or "stormglass"
    path = shutil.which(name, path=_search_path())
    if path is None:
        raise StormglassError(f"`{name}` was not found: install the wheel, or set STORMGLASS_PROGRAM")
    return os.path.abspath(path)


def _search_path() -> str:
    return os.pathsep.join([_PYTHON_FOLDER, *os.get_exec_path()])


def shell_line(folder: Path, arguments: Sequence[str]) -> str:
    """Returns the command that does the same as `call` in the shell that started Python."""
    executable, path = _executable(), _search_path()
    name = "stormglass" if shutil.which("stormglass", path=path) == executable else executable
    line = shlex.join([name, *arguments])
    # Extend PATH only if the user's shell would otherwise find different programs.
    if any(shutil.which(used) != shutil.which(used, path=path) for used in (name, "python3")):
        line = f'PATH={shlex.quote(_PYTHON_FOLDER)}:"$PATH" {line}'
    if folder == _START_FOLDER:
        return line
    if folder.is_relative_to(_START_FOLDER):
        folder = folder.relative_to(_START_FOLDER)
    return f"(cd {shlex.quote(str(folder))} && {line})"


def call(folder: Path, arguments: Sequence[str], outputs: Sequence[str]) -> Any:
    """Runs the executable, and returns the `result` of its JSON."""
    command, *rest = arguments
    process = subprocess.run(
        # The arguments of a jar must stay last.
        [_executable(), command, *outputs, "--json", "--quiet", *rest],
        cwd=folder,
        env={**os.environ, "PATH": _search_path()},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        encoding="utf-8",
        errors="replace",
        check=False,
    )
    if process.returncode not in _VERDICT_CODES or not process.stdout.startswith("{"):
        message = process.stderr.strip() or f"no result, and exit code {process.returncode}"
        raise StormglassError(f"{message}\n\nrerun    {shell_line(folder, arguments)}")
    sys.stderr.write(process.stderr)
    document = json.loads(process.stdout)
    if document.get("version") != JSON_VERSION:
        raise StormglassError(
            f"{_executable()} writes JSON of version {document.get('version', 0)}, but this module "
            f"reads version {JSON_VERSION}: take both from the same wheel"
        )
    return document["result"]
