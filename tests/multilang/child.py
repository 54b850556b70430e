"""A small client of the multilang protocol, for tests that need nothing but Python.

The first argument is the code for each tuple, or for a spout's `next`. The second is for `fail`.
"""

import json, os, random, subprocess, sys, threading, time


def read():
    message = json.loads(sys.stdin.readline() or sys.exit())
    sys.stdin.readline()
    return message


def send(command, **fields):
    print(json.dumps({"command": command, **fields}) + "\nend", flush=True)


def emit(*values, **fields):
    send("emit", tuple=values, need_task_ids=False, **{"anchors": [id], **fields})


def ack(*ids):
    for one in ids or [id]:
        send("ack", id=one)


conf, memory, held, n, acks = read()["conf"], {}, [], 0, 0
print(json.dumps({"pid": os.getpid()}) + "\nend", flush=True)
code = [compile(text, "test", "exec") for text in sys.argv[1:] + [""]]
while True:
    message = read()
    id, values = message["id"], message.get("tuple")
    kind = message.get("command") or message["stream"]
    acks += kind == "ack"
    if kind == "fail":
        id, number = "", id
        exec(code[1])
    elif kind not in ("__heartbeat", "ack", "activate", "deactivate"):
        n += 1
        exec(code[0])
    if kind == "__heartbeat" or "command" in message:
        send("sync")
