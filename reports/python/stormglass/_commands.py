"""The commands `run`, `check` and `review`."""

import dataclasses
import os
import warnings
from base64 import b64encode
from binascii import hexlify
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory
from typing import Any, TypeVar

from . import _executable
from ._results import Effect, Failure, Hazard, JobWarning, Result, Verdict
from ._rows import File, Row, Rows, read_tables, to_json

# Makes pytest leave the frames of this module out of tracebacks.
__tracebackhide__ = True

_ROWS_FOLDER = "stormglass-runs/rows"
_Finding = TypeVar("_Finding", Hazard, Effect)


class Stormglass:
    """Runs the executable in a folder. All paths are relative to that folder.

    Each method raises `Failure` unless the job passes, or has the given `verdict`. `allow` names
    hazards or effects that are accepted. `options` are extra command-line arguments.
    With `accept`, `run` stores its snapshots instead of comparing them.
    """

    def __init__(self, folder: File = ".", *, accept: bool = False) -> None:
        self.accept = accept
        self.folder = Path(folder).resolve()

    def __repr__(self) -> str:
        return f"Stormglass({str(self.folder)!r})"

    def run(
        self,
        job: File | None = None,
        *,
        inputs: Mapping[str, Rows] | None = None,
        expected: Mapping[str, Rows] | None = None,
        always: str | Iterable[str] = (),
        snapshot: File | None = None,
        seed: int = 0,
        faults: bool | Sequence[str] = True,
        allow: Iterable[str] = (),
        options: Sequence[str] = (),
        verdict: Verdict | None = None,
    ) -> Result:
        """Runs a job of any kind once; by default that of `stormglass.toml`.

        The seed chooses the faults. Set `faults` to `False`, or to a list of `--fault` values.
        A table that `inputs` leaves out gets generated rows. `expected` has the final rows of
        sinks, in any order, or a SELECT that computes them. `always` has queries that must be true
        after each commit. `snapshot` is a folder with the rows and the history that the run must
        have.
        """
        if expected is not None and len(expected) == 0:
            raise ValueError("`expected` names no sink: write {'SINK': []} to expect no rows")
        arguments = ["run", *([] if job is None else [os.fspath(job)]), "--seed", str(seed)]
        arguments += self._input_options(_by_table("inputs", inputs))
        arguments += self._expect_options(_by_table("expected", expected))
        arguments += _always_options(always)
        if faults is not True:
            for line in [faults] if isinstance(faults, str) else faults or ["none"]:
                arguments += ["--fault", line]
        if snapshot is not None:
            arguments += ["--snapshot", os.fspath(snapshot)]
            arguments += ["--accept"] if self.accept else []
        arguments += _common_options(allow, options)
        with TemporaryDirectory() as temporary:
            file = Path(temporary, "rows.jsonl")
            answer = _executable.call(self.folder, arguments, ["--rows", str(file), "--final"])
            columns = {sink["name"]: sink["columns"] for sink in answer["sinks"]}
            with file.open(encoding="utf-8") as lines:
                rows = read_tables(lines, columns)
        return self._conclude(arguments, answer, verdict, rows)

    def check(
        self,
        project: File,
        *,
        inputs: Mapping[str, Rows] | None = None,
        expected: Mapping[str, Rows] | None = None,
        always: str | Iterable[str] = (),
        allow: Iterable[str] = (),
        options: Sequence[str] = (),
        verdict: Verdict | None = None,
    ) -> Result:
        """Tests a script or a project: searches for hazards, and runs it as `run` does."""
        arguments = ["check", os.fspath(project), *_always_options(always)]
        return self._test(arguments, inputs, expected, _common_options(allow, options), verdict)

    def review(
        self,
        old: File,
        new: File,
        *,
        inputs: Mapping[str, Rows] | None = None,
        expected: Mapping[str, Rows] | None = None,
        always: str | Iterable[str] = (),
        allow: Iterable[str] = (),
        options: Sequence[str] = (),
        verdict: Verdict | None = None,
    ) -> Result:
        """Checks a change: its rows, its savepoints, and the hazards that are new."""
        arguments = ["review", os.fspath(old), os.fspath(new), *_always_options(always)]
        return self._test(arguments, inputs, expected, _common_options(allow, options), verdict)

    def upgrade(
        self,
        old: File,
        new: File,
        *,
        inputs: Mapping[str, Rows] | None = None,
        seed: int = 0,
        allow: Iterable[str] = (),
        options: Sequence[str] = (),
        verdict: Verdict | None = None,
    ) -> Result:
        """Starts the new script from a savepoint of the old one."""
        arguments = ["review", "--savepoint-only", os.fspath(old), os.fspath(new), "--seed", str(seed)]
        arguments += self._input_options(_by_table("inputs", inputs))
        arguments += _common_options(allow, options)
        answer = _executable.call(self.folder, arguments, outputs=[])
        return self._conclude(arguments, answer, verdict, rows={})

    def _test(
        self,
        arguments: list[str],
        inputs: Mapping[str, Rows] | None,
        expected: Mapping[str, Rows] | None,
        options: list[str],
        verdict: Verdict | None,
    ) -> Result:
        arguments += self._input_options(_by_table("inputs", inputs))
        arguments += self._expect_options(_by_table("expected", expected))
        arguments += options
        answer = _executable.call(self.folder, arguments, outputs=[])
        return self._conclude(arguments, answer, verdict, rows={})

    def _input_options(self, inputs: Mapping[str, Rows]) -> Iterator[str]:
        for table, rows in inputs.items():
            yield from ["--input", f"{table}={self._file(table, rows, b64encode)}"]

    def _expect_options(self, expected: Mapping[str, Rows]) -> Iterator[str]:
        for sink, rows in expected.items():
            if isinstance(rows, list) and not rows:
                # Unlike an empty file, this gives no warning about a sink without rows.
                yield from ["--expect", f"{sink}=none"]
            else:
                yield from ["--expect", f"{sink}={self._file(sink, rows, hexlify)}"]

    # Returns the path of a file with the rows, which it writes unless `rows` is already a path.
    def _file(self, table: str, rows: Rows, encode_bytes: Callable[[bytes], bytes]) -> str:
        if isinstance(rows, (str, os.PathLike)):
            return os.fspath(rows)
        # A dict or a data frame would yield the names of its columns.
        if isinstance(rows, Iterable) and not hasattr(rows, "keys"):
            items = list(rows)
            if all(isinstance(item, Mapping) for item in items):
                return self._save((to_json(item, encode_bytes) for item in items), ".rows.jsonl")
            if all(isinstance(item, str) for item in items):
                return self._save(map(str, items), ".jsonl")
        raise TypeError(f"the rows of `{table}` must be a list of dicts or of strings, or a file")

    def _save(self, lines: Iterable[str], ending: str) -> str:
        """Writes a file that outlives the test, so that the printed command can read it."""
        content = "".join(f"{line}\n" for line in lines).encode()
        name = f"{_ROWS_FOLDER}/{sha256(content).hexdigest()[:12]}{ending}"
        path = self.folder / name
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.with_name(".gitignore").write_text("*\n", encoding="utf-8")
            # Parallel tests must not read half of the file.
            with NamedTemporaryFile(dir=path.parent, delete=False) as file:
                file.write(content)
            os.replace(file.name, path)
        return name

    # Builds the result from the executable's JSON answer. Raises `Failure` if a snapshot differs,
    # the verdict is not the wanted one, or expected rows were not compared.
    def _conclude(
        self, arguments: list[str], answer: Any, wanted: Verdict | None, rows: dict[str, list[Row]]
    ) -> Result:
        result = Result(
            verdict=answer["verdict"],
            summary=answer["summary"],
            seed=None if answer["seed"] is None else int(answer["seed"]),
            command=_executable.shell_line(self.folder, arguments),
            report=answer["report"],
            warnings=answer["warnings"],
            hazards=[_from_json(Hazard, hazard) for hazard in answer["hazards"]],
            effects=[_from_json(Effect, effect) for effect in answer["effects"]],
            rows=rows,
        )
        if answer["snapshot_diff"]:
            remedy = "If this is intended, run `pytest --stormglass-accept`.\n\n"
            raise _failure(result, answer["snapshot_diff"] + remedy)
        if wanted is None and not answer["passed"]:
            raise _failure(result)
        if wanted not in (None, result.verdict):
            raise _failure(result, f"the verdict is `{result.verdict}`, not `{wanted}`\n")
        for sink in answer["sinks"]:
            # Without a wanted verdict, such a run is inconclusive unless the user accepts it.
            if wanted and sink["expected_rows_skipped"]:
                reason = f"`{sink['name']}` was not compared: {sink['expected_rows_skipped']}\n"
                raise _failure(result, reason)
        for warning in result.warnings:
            warnings.warn(warning, JobWarning, stacklevel=3)
        return result


def _by_table(argument: str, tables: Mapping[str, Rows] | None) -> Mapping[str, Rows]:
    if tables is not None and not isinstance(tables, Mapping):
        raise TypeError(f"`{argument}` is a {type(tables).__name__}: write {{'TABLE': rows}}")
    return tables or {}


def _always_options(always: str | Iterable[str]) -> Iterator[str]:
    for query in [always] if isinstance(always, str) else always:
        yield from ["--always", query]


def _common_options(allow: Iterable[str], options: Sequence[str]) -> list[str]:
    if isinstance(options, str):
        raise TypeError(f"`options` is a list of arguments: write {options.split()}")
    names = allow if isinstance(allow, str) else ",".join(allow)
    return ["--allow", names, *options] if names else list(options)


def _from_json(kind: type[_Finding], fields: Mapping[str, Any]) -> _Finding:
    return kind(**{field.name: fields[field.name] for field in dataclasses.fields(kind)})


def _failure(result: Result, reason: str = "") -> Failure:
    failure = Failure(f"{reason}{result}")
    failure.result = result
    return failure
