#!/usr/bin/env bash
# NATS JetStream 2.15.0 (Go: github.com/nats-io/nats-server/v2; client nats-py 2.17.0): after a
# restart, a work queue accepts a message again that it has already delivered, within its window for
# duplicates.
#
# A stream drops a publication whose `Nats-Msg-Id` it has seen within `duplicate_window`. A producer
# relies on that when it publishes again because an acknowledgement was lost. A stream with the
# retention `workqueue` or `interest` removes a message when it is consumed. Its id is still known
# until the server restarts, but not after that. So a consumer gets the message twice, under two
# sequence numbers, and neither is marked as redelivered.
#
# Expected from the settings: a stream on disk remembers ids for its whole window, here ten minutes.
# Seen: with the retention `limits` it does. With the other two, a restart of a single server in
# good order ends the window for all consumed messages.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

GOBIN=$folder GOMODCACHE=$folder/modules GOFLAGS=-modcacherw \
  go install github.com/nats-io/nats-server/v2@v2.15.0
python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check nats-py==2.17.0

cat > restart.py <<'PYTHON'
import asyncio
import contextlib
import socket
import subprocess

import nats
from nats.js.api import RetentionPolicy, StorageType

RETENTIONS = ["limits", "workqueue", "interest"]


@contextlib.asynccontextmanager
async def server():
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = f"./nats-server -js -sd data -a 127.0.0.1 -p {port}".split()
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            await asyncio.sleep(3)
            async with await nats.connect(f"127.0.0.1:{port}") as connection:
                yield connection.jetstream()
        finally:
            process.terminate()


async def publish_and_consume(streams, name, when):
    answer = await streams.publish(name, b"order", headers={"Nats-Msg-Id": "order-1"})
    consumer = await streams.pull_subscribe(name, "billing")
    seen = "dropped as a duplicate" if answer.duplicate else "accepted"
    with contextlib.suppress(asyncio.TimeoutError):
        for message in await consumer.fetch(1, timeout=1):
            await message.ack_sync()
            facts = message.metadata
            seen += f", sequence {facts.sequence.stream}, delivery {facts.num_delivered}"
    print(f"{name}, {when}: {seen}")


async def main():
    async with server() as streams:
        for name in RETENTIONS:
            await streams.add_stream(
                name=name,
                retention=RetentionPolicy(name),
                storage=StorageType.FILE,
                duplicate_window=600,
            )
            await streams.pull_subscribe(name, "billing")
            await publish_and_consume(streams, name, "first")
            await publish_and_consume(streams, name, "again")
    async with server() as streams:
        for name in RETENTIONS:
            await publish_and_consume(streams, name, "after a restart")


asyncio.run(main())
PYTHON
python/bin/python restart.py | tee seen
diff seen - <<'EXPECTED'
limits, first: accepted, sequence 1, delivery 1
limits, again: dropped as a duplicate
workqueue, first: accepted, sequence 1, delivery 1
workqueue, again: dropped as a duplicate
interest, first: accepted, sequence 1, delivery 1
interest, again: dropped as a duplicate
limits, after a restart: dropped as a duplicate
workqueue, after a restart: accepted, sequence 2, delivery 1
interest, after a restart: accepted, sequence 2, delivery 1
EXPECTED
