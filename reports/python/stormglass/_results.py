"""Command results, and the exceptions for unexpected verdicts and errors."""

from dataclasses import dataclass, field
from typing import Literal

from ._rows import Row

Verdict = Literal[
    "passed",
    "clear",
    "warning",
    "restores",
    "no change",
    "same results",
    "changed",
    "harmful",
    "hazard",
    "defect",
    "failed",
    "missed",
    "refused",
    "wrong",
    "inconclusive",
]


@dataclass(frozen=True)
class Hazard:
    """A way in which a script gives wrong rows without an error."""

    name: str
    sink: str
    line: int | None
    cause: str
    remedy: str
    allowed: bool


@dataclass(frozen=True)
class Effect:
    """The effect of an upgrade on the state of one operator, or on a sink."""

    name: str
    operator: str
    file: str
    line: int
    cause: str
    harmful: bool


@dataclass(frozen=True)
class Result:
    """The result of a command. `str` gives its report, and the command that repeats it."""

    verdict: Verdict
    summary: str
    seed: int | None
    """None for `check`, which tries many."""
    command: str
    """A line for a POSIX shell that repeats the command."""
    report: str = field(repr=False)
    warnings: list[str] = field(repr=False)
    hazards: list[Hazard] = field(repr=False)
    effects: list[Effect] = field(repr=False)
    rows: dict[str, list[Row]] = field(repr=False)
    """The final table of each sink of `run`, with any rows that a replay has repeated."""

    def __str__(self) -> str:
        seed = "" if self.seed is None else f"seed     {self.seed}\n"
        return f"{self.report.rstrip()}\n\n{seed}rerun    {self.command}"


class Failure(AssertionError):
    """The verdict is not the expected one."""

    __module__ = "stormglass"
    result: Result


class StormglassError(Exception):
    """There is no verdict: the job, a row or an argument is invalid, or Stormglass failed."""

    __module__ = "stormglass"


class JobWarning(UserWarning):
    """A warning in a result that has the expected verdict."""

    __module__ = "stormglass"
