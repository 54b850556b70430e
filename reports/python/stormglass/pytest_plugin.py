"""The fixture `stormglass`. pytest finds it by the entry point of the wheel."""

import pytest

from . import Stormglass


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--stormglass-accept", action="store_true", help="store the snapshots of runs")


@pytest.fixture
def stormglass(request: pytest.FixtureRequest) -> Stormglass:
    """Runs and checks jobs. Paths are relative to the folder of the test's file."""
    return Stormglass(request.path.parent, accept=request.config.getoption("stormglass_accept"))
