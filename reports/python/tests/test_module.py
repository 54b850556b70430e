"""Tests of the installed wheel."""

import subprocess
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path

import pytest
from stormglass import Failure, JobWarning, StormglassError, Stormglass

TEMPLATES = Path(__file__).parents[2] / "templates"
KAFKA = "'connector' = 'kafka', 'topic' = 't', "
JSON = KAFKA + "'format' = 'json'"
DEBEZIUM = KAFKA + "'format' = 'debezium-json'"
UPSERTS = "'connector'='upsert-kafka', 'topic'='t', 'key.format'='json', 'value.format'='json'"
KEYED = "id INT PRIMARY KEY NOT ENFORCED, n INT"


@pytest.fixture
def client(tmp_path):
    folder = tmp_path / "my jobs"
    folder.mkdir()
    return Stormglass(folder)


@pytest.fixture
def script(client):
    """Writes a script that reads the table `t` and writes `o`."""

    def write(columns="id INT", source=JSON, query="SELECT * FROM t", settings=""):
        (client.folder / "job.sql").write_text(
            f"{settings}CREATE TABLE t ({columns}) WITH ({source});\n"
            f"CREATE TABLE o WITH ('connector' = 'print') AS {query};"
        )
        return "job.sql"

    return write


@pytest.mark.parametrize("zone", ["UTC", "Asia/Tokyo"])
def test_values_come_back_as_they_were_given(client, script, zone):
    values = {
        "BIGINT": 2**63 - 1,
        "BOOLEAN": True,
        "STRING": 'é"\n\u2028😀',
        "DOUBLE": 0.1,
        "FLOAT": float("inf"),
        "DECIMAL(38, 10)": Decimal("1234567890123456789012345678.0123456789"),
        "BYTES": b"\0\xff",
        "DATE": date(2026, 2, 28),
        "TIME(0)": time(8, 5),
        "TIMESTAMP(9)": datetime(2026, 1, 1, 8, 5, 0, 120_000),
        "TIMESTAMP_LTZ(3)": datetime(2026, 1, 1, 8, tzinfo=timezone(timedelta(hours=2))),
        "ARRAY<DECIMAL(4, 2)>": [Decimal("0.10"), None],
        "MAP<STRING, ROW<d DATE, n INT>>": {"b": {"d": date(2026, 1, 1), "n": None}, "a": None},
    }
    columns = ", ".join(f"c{index} {kind}" for index, kind in enumerate(values))
    row = {f"c{index}": value for index, value in enumerate(values.values())}
    rows = [dict.fromkeys(row), row]
    job = script(columns, settings=f"SET 'table.local-time-zone' = '{zone}';")
    result = client.run(job, inputs={"t": rows}, expected={"o": rows}, faults=False)
    assert result.rows == {"o": rows}


@pytest.mark.parametrize("wrong", [{"m": {1: 3}}, {"m": {2: 2}}, {"m": {1: 2}, "x": 1}, {}])
def test_nested_values_are_compared(client, script, wrong):
    job = script(query="SELECT CAST(ROW(MAP[id, 2]) AS ROW<m MAP<INT, INT>>) AS r FROM t")
    inputs = {"t": [{"id": 1}]}
    client.run(job, inputs=inputs, expected={"o": [{"r": {"m": {1: 2}}}]})
    client.run(job, inputs=inputs, expected={"o": [{"r": wrong}]}, verdict="failed")


@pytest.mark.parametrize(
    "source",
    [
        JSON + ", 'json.timestamp-format.standard' = 'ISO-8601'",
        KAFKA + "'format' = 'csv', 'csv.field-delimiter' = ';'",
        KAFKA + "'format' = 'avro'",
        DEBEZIUM,
        "'connector' = 'datagen'",
    ],
)
def test_rows_do_not_depend_on_the_format(client, script, source):
    rows = [{"name": "a;b", "ts": datetime(2026, 1, 1)}]
    job = script("name STRING, ts TIMESTAMP(3)", source)
    client.run(job, inputs={"t": rows}, expected={"o": rows})


@pytest.mark.parametrize("source", [DEBEZIUM, KAFKA + "'format' = 'canal-json'", UPSERTS])
def test_updates_and_deletes(client, script, source):
    first, second, updated = {"id": 1, "n": 1}, {"id": 2, "n": 2}, {"id": 1, "n": 3}
    changes = [first, second, {**updated, "row_before": first}, {**second, "row_kind": "-D"}]
    client.run(script(KEYED, source), inputs={"t": changes}, expected={"o": [updated]})


def test_files_and_records(client, script):
    (client.folder / "t.csv").write_text("id\n1\n")
    (client.folder / "o.jsonl").write_text('{"id": 1}\n')
    for rows in ["t.csv", client.folder / "t.csv", ['{"id": 1, "other": 2}']]:
        client.run(script(), inputs={"t": rows}, expected={"o": "o.jsonl"})


def test_a_table_can_be_empty(client):
    order, shop = {"id": 1, "shop": 1}, {"id": 1, "name": "a"}
    for orders, shops, receipts in [([order], [], [{"id": 1, "name": None}]), ([], [shop], [])]:
        inputs = {"orders": orders, "shops": shops}
        client.run("example-ttl.sql", inputs=inputs, expected={"receipts": receipts})


@pytest.mark.parametrize(
    ("source", "row", "message"),
    [
        (JSON, {"idd": 1}, "has no column `idd`"),
        (JSON, {"id": "one"}, "`id` is INT"),
        (JSON, {"id": 1, "row_kind": "-D"}, "only inserts"),
        (DEBEZIUM, {"id": 1, "row_kind": "+U"}, "row_before"),
    ],
)
def test_a_row_that_does_not_fit_is_refused(client, script, source, row, message):
    with pytest.raises(StormglassError) as error:
        client.run(script(source=source), inputs={"t": [row]})
    assert message in " ".join(str(error.value).split())


def test_a_failure_shows_the_difference_and_a_command_that_repeats_it(client, script):
    with pytest.raises(Failure) as failure:
        client.run(script(), inputs={"t": [{"id": 4711}]}, expected={"o": [{"id": 4712}]}, seed=5)
    result = failure.value.result
    for part in ["4711", "4712", "seed     5", result.command]:
        assert part in str(failure.value)
    again = subprocess.run(result.command, shell=True, capture_output=True, text=True, check=False)
    assert again.returncode == 1
    assert again.stdout.startswith(result.report)


def test_a_run_that_is_inconclusive_fails(client):
    with pytest.raises(Failure, match="inconclusive"):
        client.run("word-count", options=["--set=limits.events=1000"])


def test_a_run_without_rows_fails_unless_none_are_expected(client, script):
    job = script(query="SELECT * FROM t WHERE id > 1")
    with pytest.raises(Failure, match="no sink received a row"):
        client.run(job, inputs={"t": [{"id": 1}]})
    assert client.run(job, inputs={"t": [{"id": 1}]}, expected={"o": []}).rows == {"o": []}


def test_expected_rows_that_were_not_compared_fail(client):
    settings = ["recovery=acking", "guarantee=at-least-once", "input.csv.limit=2000"]
    options = [f"--set={setting}" for setting in settings] + ["--allow=lost-state"]
    (client.folder / "rows.jsonl").touch()
    with pytest.raises(Failure, match="`expect:publish` .* was not tested"):
        client.run("flight-delays", expected={"publish": "rows.jsonl"}, options=options)


def test_another_verdict_than_the_wanted_one_fails(client, script):
    with pytest.raises(Failure, match="is `passed`, not `hazard`"):
        client.run(script(), verdict="hazard")


def test_the_hazard_of_the_guide(client):
    job = (TEMPLATES / "sql/job.sql").read_text()
    (client.folder / "job.sql").write_text("SET 'table.exec.state.ttl' = '10 min';\n" + job)
    with pytest.raises(Failure, match="hazard: ttl in revenue") as failure:
        client.check("job.sql")
    [hazard] = failure.value.result.hazards
    assert (hazard.name, hazard.sink, hazard.allowed) == ("ttl", "revenue", False)
    (client.folder / "job.sql").write_text("SET 'table.exec.state.ttl' = '3 h';\n" + job)
    with pytest.warns(JobWarning, match="3 h"):
        client.check("job.sql")


def test_a_run_lists_its_hazards(client, script):
    query = "SELECT id, COUNT(*) AS n FROM t GROUP BY id"
    job = script(query=query, settings="SET 'table.exec.state.ttl' = '1 s';")
    [hazard] = client.run(job, inputs={"t": [{"id": 1}] * 3}, allow=["ttl"], faults=False).hazards
    assert (hazard.name, hazard.line, hazard.allowed) == ("ttl", 2, True)


def test_a_check_compares_expected_rows(client, script):
    job, rows = script(), [{"id": 1}, {"id": 2}]
    assert client.check(job, inputs={"t": rows}, expected={"o": rows}).verdict == "clear"
    with pytest.raises(Failure, match="failed"):
        client.check(job, inputs={"t": rows}, expected={"o": rows[:1]})


def test_review(client):
    assert client.review("sales.sql", "sales.sql").verdict == "no change"
    with pytest.raises(Failure, match="harmful: the savepoint is refused"):
        client.review("sales.sql", "sales-filtered.sql")
    result = client.review("sales.sql", "sales-filtered.sql", allow=["restore:refused"])
    assert result.verdict == "changed"


def test_upgrade(client):
    assert client.upgrade("sales.sql", "sales.sql").verdict == "restores"
    result = client.upgrade("sales.sql", "sales-reordered.sql", verdict="wrong")
    assert [effect.name for effect in result.effects if effect.harmful] == ["mixed"]


def test_warnings_reach_the_test(client, script):
    job = script(source=JSON + ", 'scan.startup.mode' = 'latest-offset'")
    with pytest.warns(JobWarning):
        client.run(job, inputs={"t": ['{"id": 1}']})


def test_another_version_of_the_json_is_refused(client, monkeypatch):
    monkeypatch.setattr("stormglass._executable.JSON_VERSION", 0)
    with pytest.raises(StormglassError, match="same wheel"):
        client.run("example.sql")


def test_the_fixture_works_in_the_folder_of_the_test(stormglass):
    assert stormglass.folder == Path(__file__).resolve().parent


@pytest.mark.parametrize(
    ("kind", "value", "message"),
    [
        ("INT", 1.9, "cannot hold 1.9"),
        ("BOOLEAN", 1, "true or false"),
        ("DECIMAL(4, 2)", 100, "smaller number"),
        ("ARRAY<DECIMAL(4, 2)>", [Decimal("1.005")], "`c[1]`"),
        ("ROW<a INT>", {"aa": 5}, "`c` has no field `aa`"),
        ("TIMESTAMP(6)", "2026-01-01 00:00:00.0001", "milliseconds"),
    ],
)
def test_a_value_that_would_change_is_refused(client, script, kind, value, message):
    with pytest.raises(StormglassError) as error:
        client.run(script(f"c {kind}"), inputs={"t": [{"c": value}]})
    assert message in " ".join(str(error.value).split())


@pytest.mark.parametrize("expected", [[], {}, {"o": [{"id": time(microsecond=900)}]}])
def test_an_expectation_that_cannot_be_compared_is_refused(client, script, expected):
    with pytest.raises(ValueError, match="no sink|microseconds"):
        client.run(script(), expected=expected)


def test_a_wanted_hazard_does_not_excuse_expected_rows(client, script):
    query = "SELECT id, COUNT(*) AS n FROM t GROUP BY id"
    job = script(query=query, settings="SET 'table.exec.state.ttl' = '1 s';")
    inputs, expected = {"t": [{"id": 1}] * 3}, {"o": [{"id": 1, "n": 999}]}
    with pytest.raises(Failure, match="was not compared"):
        client.run(job, inputs=inputs, expected=expected, faults=False, verdict="hazard")


def test_an_ignored_start_is_a_warning(client, script):
    with pytest.warns(JobWarning, match="latest offset"):
        client.run(script(source=JSON + ", 'scan.startup.mode' = 'latest-offset'"))


def test_snapshots_are_compared_and_accepted(client, script):
    job, rows = script(), {"t": [{"id": 1}, {"id": 2}]}
    with pytest.raises(Failure, match="rows.txt does not exist yet"):
        client.run(job, inputs=rows, snapshot="kept")
    Stormglass(client.folder, accept=True).run(job, inputs=rows, snapshot="kept")
    client.run(job, inputs=rows, snapshot="kept")
    with pytest.raises(Failure, match=r'\n-.*"id":2}\n\+.*"id":3}'):
        client.run(job, inputs={"t": [{"id": 1}, {"id": 3}]}, snapshot="kept")
    with pytest.raises(Failure, match="\n-fault 1 "):
        client.run(job, inputs=rows, snapshot="kept", faults=False, verdict="passed")
