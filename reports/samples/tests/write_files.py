"""Writes the same rows into `files`, with the usual tool of each format.

Needs kcat, Java with Kafka's `libs/*` in CLASSPATH, and from PyPI: fastavro, cramjam,
backports.zstd, pyarrow, duckdb, grpcio-tools, confluent-kafka.
"""

import base64
import json
import os
import subprocess
import sys
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path

import duckdb
import fastavro
import pyarrow as pa
import pyarrow.parquet as pq
from confluent_kafka import Producer
from google.protobuf import descriptor_pb2, message_factory, proto

START = datetime(2026, 1, 31, 10, tzinfo=timezone.utc)
ROWS = [
    dict(
        id=n, note=note, price=Decimal(price), weight=n / 10, gift=n == 1,
        placed=START + timedelta(seconds=n * 2.25), due=date(1969 + n, 12, 31),
        code=bytes([n, 255]), tags=["a", "b", "c"][n:], counts=dict(x=n, y=2),
        address=dict(city="Oslo", since=START) if n else None, status="PAID" if n else "OPEN",
    )
    for n, note, price in [(0, 'é\t"x"', "1.50"), (1, None, "-0.01"), (2, "", "12345678.90")]
]


def as_json(row):
    def text(value):
        is_bytes = isinstance(value, bytes)
        return base64.b64encode(value).decode() if is_bytes else str(value).removesuffix("+00:00")

    return json.dumps(row, default=text, ensure_ascii=False)


def millis(time):
    return int(time.timestamp() * 1000)


def write_avro():
    def record(name, **types):
        return dict(type="record", name=name, fields=[dict(name=n, type=types[n]) for n in types])

    time = dict(type="long", logicalType="timestamp-millis")
    schema = record(
        "shop.Order", id="long", note=["null", "string"], weight="double", gift="boolean",
        price=dict(type="bytes", logicalType="decimal", precision=10, scale=2), placed=time,
        due=dict(type="int", logicalType="date"), code="bytes",
        tags=dict(type="array", items="string"), counts=dict(type="map", values="int"),
        address=["null", record("Address", city="string", since=time)],
        status=dict(type="enum", name="State", symbols=["OPEN", "PAID"]),
    )
    for codec in ["null", "deflate", "snappy", "zstandard"]:
        with open(f"{codec}.avro", "wb") as file:
            fastavro.writer(file, schema, ROWS, codec, sync_interval=60, sync_marker=b"m" * 16)
    with open("avro.txt", "w") as file:
        fastavro.json_writer(file, schema, ROWS)


def write_parquet():
    types = {field.name: field.type for field in pa.Table.from_pylist(ROWS).schema}
    types.update(
        counts=pa.map_(pa.string(), pa.int32()),
        address=pa.struct(dict(city=pa.string(), since=pa.timestamp("ns"))),
    )
    table = pa.Table.from_pylist(ROWS, pa.schema(types))
    deltas = dict(note="DELTA_BYTE_ARRAY", status="DELTA_LENGTH_BYTE_ARRAY")
    for codec, options in dict(
        snappy=dict(row_group_size=2),
        gzip=dict(use_deprecated_int96_timestamps=True),
        zstd=dict(data_page_version="2.0", use_dictionary=False, column_encoding=deltas),
        lz4=dict(use_dictionary=False, column_encoding=deltas, write_page_checksum=True),
    ).items():
        pq.write_table(table, f"{codec}.parquet", compression=codec, store_schema=False, **options)
    duckdb.from_arrow(table).write_parquet("duckdb.parquet")


def write_protobuf():
    protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "-oorders.desc", "orders.proto"]
    subprocess.run(protoc, check=True)
    files = descriptor_pb2.FileDescriptorSet.FromString(Path("orders.desc").read_bytes()).file
    order = message_factory.GetMessages(files)["shop.Order"]
    messages = [
        order(**row | dict(
            price=str(row["price"]), placed=millis(row["placed"]),
            due=(row["due"] - date(1970, 1, 1)).days,
            address=row["address"] and dict(city="Oslo", since=millis(START)),
        ))
        for row in ROWS
    ]
    with open("orders.pb", "wb") as file:
        for message in messages:
            proto.serialize_length_prefixed(message, file)
    return [message.SerializeToString() for message in messages]


def write_editions():
    protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "-oeditions.desc", "editions.proto"]
    subprocess.run(protoc, check=True)
    files = descriptor_pb2.FileDescriptorSet.FromString(Path("editions.desc").read_bytes()).file
    order = message_factory.GetMessages(files)["Order"]
    with open("editions.pb", "wb") as file:
        for message in [order(id=1, note="a", amount=5), order(id=2, amount=0)]:
            proto.serialize_length_prefixed(message, file)


def write_dumps(messages):
    producer = Producer({"test.mock.num.brokers": 1})
    [broker] = producer.list_topics().brokers.values()
    address = f"{broker.host}:{broker.port}"
    for topic, values in dict(json=map(as_json, ROWS), orders=messages).items():
        for n, value in enumerate(values):
            headers = dict(trace=f"t{n}", via="a,b") if n else {}
            time = millis(ROWS[n]["placed"])
            producer.produce(topic, value, f"user:{n}", n % 2 * 2, timestamp=time, headers=headers)
        producer.flush()
        dump = subprocess.check_output(["kcat", "-CJeq", "-b", address, "-t", topic])
        Path(f"{topic}.kcat").write_bytes(dump)
    # The console consumer itself gets no records from the mock cluster.
    console = ["java", "../Console.java", *(str(millis(row["placed"])) for row in ROWS)]
    lines = Path("orders.jsonl").read_bytes()
    Path("console.txt").write_bytes(subprocess.check_output(console, input=lines))


os.chdir(Path(__file__).parent / "files")
Path("orders.jsonl").write_text("".join(as_json(row) + "\n" for row in ROWS))
write_avro()
write_parquet()
write_editions()
write_dumps(write_protobuf())
