#!/usr/bin/env bash
# NATS JetStream 2.15.0 (Go: github.com/nats-io/nats-server/v2; client nats-py 2.17.0): a consumer
# that rejects a message with a delay gets it again later than it asked, if it has a `backoff`.
#
# `backoff` lists the timeouts for an acknowledgement, one for each delivery. A negative
# acknowledgement can name its own delay until the next delivery.
#
# Expected: a rejected message comes again after the delay that was named, here 2 s each time.
# Seen: that holds without `backoff`, and for the first delivery. After that the delay grows by the
# difference between the delivery's timeout and the first one: with timeouts of 1, 4 and 8 s the
# message comes after 2, 5 and 9 s. That is neither the delay nor the timeout.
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

cat > delay.py <<'PYTHON'
import asyncio
import sys
import time

import nats
from nats.js.api import ConsumerConfig


async def main():
    async with await nats.connect(f"127.0.0.1:{sys.argv[1]}") as connection:
        streams = connection.jetstream()
        for name, backoff in [("plain", None), ("backoff", [1, 4, 8])]:
            await streams.add_stream(name=name)
            config = ConsumerConfig(backoff=backoff, max_deliver=10)
            consumer = await streams.pull_subscribe(name, "billing", config=config)
            await streams.publish(name, b"order")
            [message] = await consumer.fetch(1)
            waits = []
            for _ in range(3):
                rejected = time.monotonic()
                await message.nak(delay=2)
                [message] = await consumer.fetch(1, timeout=20)
                waits.append(round(time.monotonic() - rejected))
            print(f"{name}: delivered again after {waits} s")


asyncio.run(main())
PYTHON
python/bin/python delay.py "$port" | tee seen
diff seen - <<'EXPECTED'
plain: delivered again after [2, 2, 2] s
backoff: delivered again after [2, 5, 9] s
EXPECTED
