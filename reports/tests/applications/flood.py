"""Makes one kind of thing without end. The argument names the kind."""

import http.client
import itertools
import json
import os
import socket
import struct
import sys
import threading
import time
from pathlib import Path

from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

BROKER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}


def produce(value, count, compression="none"):
    producer = Producer(BROKER | {"compression.type": compression})
    while True:
        for _ in range(count):
            producer.produce("out", value)
        producer.flush()


def records():
    produce(b"x" * 1000, 200)


def tiny_records():
    produce(b"1", 50_000)


def compressed_records():
    produce(b"x" * 100_000, 200, "gzip")


def create_topics(count, partitions):
    """Exits with the first error of the broker."""
    admin = AdminClient(BROKER)
    topics = [NewTopic(f"t{number}", partitions) for number in range(count)]
    try:
        for result in admin.create_topics(topics).values():
            result.result()
    except KafkaException as error:
        sys.exit(f"ERROR {error.args[0].name()}")


def topics():
    create_topics(int(sys.argv[2]), int(sys.argv[3]))


def post(variable, path, bodies):
    connection = http.client.HTTPConnection(os.environ[variable].removeprefix("http://"))
    for body in bodies:
        connection.request("POST", path, body)
        connection.getresponse().read()


def requests():
    post("STUB", "/rows", itertools.repeat(json.dumps([0] * 10_000)))


def schemas():
    def body(number):
        schema = {"type": "fixed", "name": f"F{number}", "size": 1, "doc": "x" * int(sys.argv[2])}
        return json.dumps({"schema": json.dumps(schema)})

    post("REGISTRY", "/subjects/out-value/versions", map(body, itertools.count()))


def append(name, text):
    with Path(os.environ["STORMGLASS_FILES"], name).open("a") as file:
        while True:
            file.write(text)
            time.sleep(0.01)


def lines():
    append("out.txt", "1\n" * 100_000)


def log():
    append("out.log", "x" * 1_000_000)


def effects():
    while True:
        print("effect" + ",1" * 1000)


def line():
    print("x" * int(sys.argv[2]), end="", flush=True)
    time.sleep(600)


def query():
    """Sends the second argument to PostgreSQL, and reads all answers."""
    connection = socket.create_connection((os.environ["PGHOST"], int(os.environ["PGPORT"])))
    startup = struct.pack("!I", 3 << 16) + b"user\0app\0database\0app\0\0"
    connection.sendall(struct.pack("!I", len(startup) + 4) + startup)
    connection.recv(10_000)
    text = sys.argv[2].encode() + b"\0"
    connection.sendall(b"Q" + struct.pack("!I", len(text) + 4) + text)
    while connection.recv(1 << 20):
        pass


def keep_alive():
    """A run ends when its output has stopped."""
    while True:
        FIRST.produce("alive", b"1")
        time.sleep(0.2)


# The first connection to Kafka starts the run.
FIRST = Producer(BROKER)
FIRST.list_topics()
if sys.argv[1] != "topics":
    threading.Thread(target=keep_alive, daemon=True).start()
globals()[sys.argv[1]]()
