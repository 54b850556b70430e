"""The fixture `stormglass`. pytest finds it by the entry point of the wheel."""

import pytest

from . import Stormglass


@pytest.fixture
def stormglass(request: pytest.FixtureRequest) -> Stormglass:
    """Runs and checks jobs. Paths are relative to the folder of the test's file."""
    return Stormglass(request.path.parent)
