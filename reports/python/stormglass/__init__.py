"""Tests of stream-processing jobs under faults.

This module calls the program `stormglass` and reads its JSON. The program decides each verdict.
With pytest, use the fixture `stormglass`; elsewhere, create a `Stormglass`.
"""

from ._commands import Stormglass
from ._results import Effect, Failure, Hazard, JobWarning, ProgramError, Result, Verdict
from ._rows import Row, Rows

__all__ = [
    "Effect",
    "Failure",
    "Hazard",
    "JobWarning",
    "ProgramError",
    "Result",
    "Row",
    "Rows",
    "Stormglass",
    "Verdict",
]
