"""Test stream-processing jobs under faults.

This module calls the `stormglass` executable and reads its JSON. The executable decides each verdict.
With pytest, use the fixture `stormglass`; elsewhere, create a `Stormglass`.
"""

from ._commands import Stormglass
from ._results import Effect, Failure, Hazard, JobWarning, StormglassError, Result, Verdict
from ._rows import Row, Rows

__all__ = [
    "Effect",
    "Failure",
    "Hazard",
    "JobWarning",
    "StormglassError",
    "Result",
    "Row",
    "Rows",
    "Stormglass",
    "Verdict",
]
