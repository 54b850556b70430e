#!/usr/bin/env bash
# NATS JetStream 2.15.0 (Go: github.com/nats-io/nats-server/v2; client nats-py 2.17.0): with
# cumulative acknowledgements, a consumer that gives one message up also loses all earlier ones.
#
# With the policy `all`, a consumer processes a batch and acknowledges only its last message. `term`
# says that one message cannot be processed and must not come again. Here a consumer fetches three
# messages, gives the malformed third one up, and fails before it has stored the first two.
#
# Expected: the first two were never acknowledged and are delivered again, as with `explicit`.
# Seen: `term` acts as a cumulative acknowledgement. The first two are never delivered again.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

GOBIN=$folder GOMODCACHE=$folder/modules GOFLAGS="-modcacherw -trimpath" \
  go install github.com/nats-io/nats-server/v2@v2.15.0
python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check nats-py==2.17.0

port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
./nats-server -js -sd data -a 127.0.0.1 -p "$port" 2> server.log &
trap 'kill $!; wait; rm -rf "$folder"' EXIT
sleep 3

cat > term.py <<'PYTHON'
import asyncio
import contextlib
import sys

import nats
from nats.js.api import AckPolicy, ConsumerConfig


async def main():
    async with await nats.connect(f"127.0.0.1:{sys.argv[1]}") as connection:
        streams = connection.jetstream()
        for policy, gives_up in [("explicit", True), ("all", False), ("all", True)]:
            name = f"{policy}-with-term" if gives_up else policy
            await streams.add_stream(name=name)
            config = ConsumerConfig(ack_policy=AckPolicy(policy), ack_wait=1)
            consumer = await streams.pull_subscribe(name, "billing", config=config)
            for _ in range(3):
                await streams.publish(name, b"order")
            [_, _, third] = await consumer.fetch(3)
            if gives_up:
                await third.term()
            await asyncio.sleep(3)
            again = []
            with contextlib.suppress(asyncio.TimeoutError):
                again = [one.metadata.sequence.stream for one in await consumer.fetch(3, timeout=2)]
            print(f"{name}: delivered again {again}")


asyncio.run(main())
PYTHON
python/bin/python term.py "$port" | tee seen
diff seen - <<'EXPECTED'
explicit-with-term: delivered again [1, 2]
all: delivered again [1, 2, 3]
all-with-term: delivered again []
EXPECTED
