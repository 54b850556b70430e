from datetime import datetime
from decimal import Decimal

import pytest

ORDERS = [
    {"region": "north", "amount": Decimal("10.50"), "placed": datetime(2026, 1, 1, 8, 5)},
    {"region": "north", "amount": Decimal("4.25"), "placed": datetime(2026, 1, 1, 8, 40)},
    {"region": None, "amount": Decimal("99.00"), "placed": datetime(2026, 1, 1, 8, 45)},
    {"region": "south", "amount": Decimal("7.00"), "placed": datetime(2026, 1, 1, 9, 10)},
]
REVENUE = [
    {"region": "north", "since": datetime(2026, 1, 1, 8), "total": Decimal("14.75")},
    {"region": "south", "since": datetime(2026, 1, 1, 9), "total": Decimal("7.00")},
]


@pytest.mark.parametrize("seed", range(3))  # Each seed crashes workers at other times.
def test_revenue(stormglass, seed):
    stormglass.run("job.sql", inputs={"orders": ORDERS}, expected={"revenue": REVENUE}, seed=seed)


def test_no_hazard(stormglass):
    stormglass.check("job.sql")


# All rows, and each fault and recovery. After an intended change: pytest --stormglass-accept
def test_snapshots(stormglass):
    stormglass.run("job.sql", snapshot="tests/snapshots")
