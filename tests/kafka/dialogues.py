"""Usage: dialogues.py ADDRESS [DIALOGUE...]

Runs dialogues between librdkafka and a broker concurrently, and prints how each ends.
"""

import contextlib
import logging
import signal
import subprocess
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import (
    OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

ADDRESS = sys.argv[1]
logging.disable()
CLIENT = {"bootstrap.servers": ADDRESS, "logger": logging.getLogger()}
# Maximum number of seconds for any step.
TIMEOUT = 40
SHORT_TRANSACTION = {"transaction.timeout.ms": 4000}
DIALOGUES = {}


def dialogue(function):
    DIALOGUES[function.__name__.replace("_", "-")] = function
    return function


def describe(error):
    """Returns the name of an error, and its consequence for the client."""
    if error.fatal():
        return f"{error.name()} (fatal)"
    return f"{error.name()} (must abort)" if error.txn_requires_abort() else error.name()


def outcome(action, *arguments, **options):
    try:
        action(*arguments, **options)
        return "ok"
    except KafkaException as exception:
        return describe(exception.args[0])


def wait_until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"a condition did not hold within {TIMEOUT} s")
        time.sleep(0.1)


def listing(records):
    return " ".join(f"{record.offset()}:{record.value().decode()}" for record in records) or "none"


class Member:
    """A subscribed consumer that records what it receives."""

    def __init__(self, consumer, topic):
        self.consumer = consumer
        self.records, self.errors, self.revoked, self.lost = [], [], [], []
        consumer.subscribe(
            [topic],
            on_revoke=lambda _, partitions: self.revoked.append(len(partitions)),
            on_lost=lambda _, partitions: self.lost.append(len(partitions)),
        )

    def poll(self):
        for message in self.consumer.consume(100, 0.02):
            if message.error():
                self.errors.append(message.error())
            else:
                self.records.append(message)
        return self

    def partitions(self):
        return sorted(assigned.partition for assigned in self.consumer.assignment())


def await_counts(members, counts):
    """Polls until the members have these numbers of partitions, and returns the numbers."""
    wait_until(lambda: [len(member.poll().partitions()) for member in members] == counts)
    return counts


def poll_for(seconds, *members):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        for member in members:
            member.poll()


class Run:
    """One run of a dialogue. Its topic, its group and its transactional id have the same name."""

    def __init__(self, name):
        self.name = name
        self.lines = []
        self.resources = contextlib.ExitStack()

    def say(self, label, value):
        self.lines.append(f"{label}: {value}")

    def create_topic(self, partitions=1, settings=None):
        self.admin = AdminClient(CLIENT)
        topic = NewTopic(self.name, partitions, 1, config=settings or {})
        self.admin.create_topics([topic])[self.name].result()
        # A real broker answers before it leads the partitions.
        time.sleep(1)

    def producer(self, settings=None):
        return Producer(CLIENT | (settings or {}))

    def transactional(self, settings=None):
        producer = self.producer({"transactional.id": self.name} | (settings or {}))
        producer.init_transactions(TIMEOUT)
        return producer

    def send(self, producer, value, **options):
        """Sends a record, and returns the outcome of its delivery."""
        reports = []
        producer.produce(
            self.name, value, on_delivery=lambda error, _: reports.append(error), **options
        )
        # A fatal error also makes `flush` raise.
        with contextlib.suppress(KafkaException, SystemError):
            producer.flush(TIMEOUT)
        (error,) = reports
        return describe(error) if error else "ok"

    def fill(self, *values):
        producer = self.producer()
        for value in values:
            self.send(producer, value, partition=0)

    def begin(self, producer, value):
        producer.begin_transaction()
        self.send(producer, value)
        return producer

    def commit(self, producer, value):
        self.begin(producer, value).commit_transaction(TIMEOUT)

    def consumer(self, settings=None):
        defaults = {
            "group.id": self.name,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 500,
        }
        consumer = Consumer(CLIENT | defaults | (settings or {}))
        self.resources.callback(outcome, consumer.close)
        return consumer

    def member(self, settings=None):
        return Member(self.consumer(settings), self.name)

    def at(self, offset):
        return [TopicPartition(self.name, 0, offset)]

    def committed(self):
        offset = self.consumer().committed(self.at(0), TIMEOUT)[0].offset
        return offset if offset >= 0 else "none"

    def read(self, isolation="read_committed", offset=OFFSET_BEGINNING, reset="earliest"):
        consumer = self.consumer(
            {"isolation.level": isolation, "enable.partition.eof": True, "auto.offset.reset": reset}
        )
        consumer.assign(self.at(offset))
        records = []
        while (message := consumer.poll(TIMEOUT)) is not None and not message.error():
            records.append(message)
        consumer.unassign()
        if message is None:
            raise TimeoutError("the reader did not reach the end")
        if message.error().code() != KafkaError._PARTITION_EOF:
            raise KafkaException(message.error())
        return records

    def await_markers(self):
        """Waits until no transaction is open in the first partition."""
        stable = self.consumer()
        latest = self.consumer({"isolation.level": "read_uncommitted"})
        partition = self.at(0)[0]
        wait_until(
            lambda: stable.get_watermark_offsets(partition, TIMEOUT)
            == latest.get_watermark_offsets(partition, TIMEOUT)
        )
        # The coordinator completes the transaction after it has written the markers.
        time.sleep(1)

    def say_records(self):
        self.await_markers()
        for isolation in "read_committed", "read_uncommitted":
            self.say(isolation, listing(self.read(isolation)))

    def child(self, role):
        """Starts a child process, and returns it once it is ready."""
        command = [sys.executable, __file__, ADDRESS, "--child", role, self.name]
        child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.resources.enter_context(child)
        self.resources.callback(child.kill)
        child.stdout.readline()
        return child


def run_child(role, name):
    run = Run(name)
    if role == "producer":
        producer = run.begin(run.transactional({"transaction.timeout.ms": 10_000}), "open")
        print("ready", flush=True)
        input()
        print(outcome(producer.commit_transaction, TIMEOUT), flush=True)
        return
    member = run.member({"group.instance.id": "child"} if role == "static-member" else {})
    print("ready", flush=True)
    wait_until(lambda: member.poll().lost)
    print(member.lost, flush=True)
    poll_for(TIMEOUT, member)


@dialogue
def fenced_commit(run):
    run.create_topic()
    first = run.begin(run.transactional(), "first")
    second = run.transactional()
    run.say("commit of the first", outcome(first.commit_transaction, TIMEOUT))
    run.say("commit of the second", outcome(run.commit, second, "second"))
    run.say_records()


@dialogue
def fenced_send(run):
    run.create_topic()
    first = run.begin(run.transactional(), "first")
    run.commit(run.transactional(), "second")
    run.say("send", run.send(first, "late"))
    run.say("abort", outcome(first.abort_transaction, TIMEOUT))
    run.say_records()


def expired_producer(run):
    run.create_topic()
    producer = run.begin(run.transactional(SHORT_TRANSACTION), "expired")
    run.await_markers()
    return producer


def abort_and_continue(run, producer):
    run.say("abort", outcome(producer.abort_transaction, TIMEOUT))
    run.say("next transaction", outcome(run.commit, producer, "next"))
    run.say_records()


@dialogue
def timeout_abort(run):
    abort_and_continue(run, expired_producer(run))


@dialogue
def timeout_commit(run):
    producer = expired_producer(run)
    run.say("commit", outcome(producer.commit_transaction, TIMEOUT))
    abort_and_continue(run, producer)


@dialogue
def timeout_send(run):
    producer = expired_producer(run)
    run.say("send", run.send(producer, "late"))
    abort_and_continue(run, producer)


@dialogue
def abort_then_commit(run):
    run.create_topic()
    abort_and_continue(run, run.begin(run.transactional(), "aborted"))


@dialogue
def killed_producer(run):
    run.create_topic()
    run.fill("before")
    run.child("producer").kill()
    run.fill("after")
    run.say("read_committed before the timeout", listing(run.read()))
    run.say_records()


@dialogue
def killed_producer_replaced(run):
    run.create_topic()
    run.child("producer").kill()
    run.commit(run.transactional(), "successor")
    run.say_records()


@dialogue
def stopped_producer(run):
    run.create_topic()
    child = run.child("producer")
    child.send_signal(signal.SIGSTOP)
    run.await_markers()
    child.send_signal(signal.SIGCONT)
    run.say("commit", child.communicate("\n", TIMEOUT)[0].strip())
    run.say_records()


@dialogue
def stale_generation(run):
    run.create_topic(2)
    first = run.member()
    await_counts([first], [2])
    stale = first.consumer.consumer_group_metadata()
    await_counts([first, run.member()], [1, 1])
    producer = run.transactional()
    producer.begin_transaction()
    run.say("offsets", outcome(producer.send_offsets_to_transaction, run.at(1), stale, TIMEOUT))
    run.say("abort", outcome(producer.abort_transaction, TIMEOUT))
    run.say("committed offset", run.committed())


@dialogue
def departed_member(run):
    run.create_topic()
    member = run.member()
    await_counts([member], [1])
    metadata = member.consumer.consumer_group_metadata()
    member.consumer.close()
    producer = run.begin(run.transactional(), "output")
    run.say("offsets", outcome(producer.send_offsets_to_transaction, run.at(1), metadata, TIMEOUT))
    abort_and_continue(run, producer)
    run.say("committed offset", run.committed())


def pending_offsets(run, end_transaction):
    run.create_topic()
    run.fill("a", "b", "c")
    producer = run.transactional()
    producer.begin_transaction()
    metadata = run.consumer().consumer_group_metadata()
    producer.send_offsets_to_transaction(run.at(2), metadata, TIMEOUT)
    member = run.member()
    await_counts([member], [1])
    poll_for(3, member)
    run.say("while pending", listing(member.records))
    end_transaction(producer, TIMEOUT)
    wait_until(lambda: listing(member.poll().records).endswith("c"))
    run.say("afterwards", listing(member.records))
    run.say("committed offset", run.committed())


@dialogue
def pending_offsets_committed(run):
    pending_offsets(run, Producer.commit_transaction)


@dialogue
def pending_offsets_aborted(run):
    pending_offsets(run, Producer.abort_transaction)


def member_and_child(run, role):
    """Returns a member and a child process that have two partitions each."""
    run.create_topic(4)
    member = run.member()
    await_counts([member], [4])
    child = run.child(role)
    await_counts([member], [2])
    poll_for(1, member)
    member.revoked.clear()
    return member, child


@dialogue
def killed_member(run):
    survivor, child = member_and_child(run, "member")
    child.kill()
    poll_for(3, survivor)
    run.say("partitions after 3 s", len(survivor.partitions()))
    run.say("partitions after the session timeout", await_counts([survivor], [4]))


@dialogue
def stopped_member(run):
    survivor, child = member_and_child(run, "member")
    child.send_signal(signal.SIGSTOP)
    run.say("partitions while the other is stopped", await_counts([survivor], [4]))
    child.send_signal(signal.SIGCONT)
    run.say("partitions after it resumes", await_counts([survivor], [2]))
    run.say("lost by the other", child.stdout.readline().strip())


@dialogue
def static_restart(run):
    survivor, child = member_and_child(run, "static-member")
    child.kill()
    successor = run.member({"group.instance.id": "child"})
    run.say("partitions", await_counts([survivor, successor], [2, 2]))
    poll_for(8, survivor, successor)
    run.say("revoked from the survivor", survivor.revoked)


@dialogue
def duplicate_instance(run):
    run.create_topic(2)
    first = run.member({"group.instance.id": "same"})
    await_counts([first], [2])
    second = run.member({"group.instance.id": "same"})
    run.say("partitions of the second", await_counts([second], [2]))
    wait_until(lambda: first.poll().errors)
    run.say("the first", first.errors[0].str().split(": ")[-1])
    run.say("commit", outcome(second.consumer.commit, offsets=run.at(1), asynchronous=False))


@dialogue
def max_poll_interval(run):
    run.create_topic()
    run.fill("a")
    member = run.member({"max.poll.interval.ms": 6000})
    wait_until(lambda: member.poll().records)
    time.sleep(9)
    run.say("commit", outcome(member.consumer.commit, offsets=run.at(1), asynchronous=False))
    run.say("committed offset", run.committed())
    wait_until(lambda: len(member.poll().records) == 2)
    run.say("errors", [error.name() for error in member.errors])
    run.say("records", listing(member.records))


@dialogue
def cooperative_sticky(run):
    run.create_topic(6)
    members = []
    for counts in [6], [3, 3], [2, 2, 2]:
        members.append(run.member({"partition.assignment.strategy": "cooperative-sticky"}))
        run.say("partitions", await_counts(members, counts))
    members.pop().consumer.close()
    run.say("partitions after one leaves", await_counts(members, [3, 3]))
    run.say("revoked", [member.revoked for member in members])


@dialogue
def refused_members(run):
    run.create_topic()
    await_counts([run.member({"partition.assignment.strategy": "range"})], [1])
    for setting in {"partition.assignment.strategy": "roundrobin"}, {"session.timeout.ms": 1000}:
        member = run.member(setting)
        wait_until(lambda: member.poll().errors)
        run.say(setting, member.errors[0].name())


@dialogue
def codecs_and_headers(run):
    run.create_topic()
    headers = [("twice", b"1"), ("twice", b"2"), ("empty", b""), ("null", None)]
    value = b"compressible " * 200
    for codec in "none", "gzip", "snappy", "lz4", "zstd":
        run.send(run.producer({"compression.type": codec}), value, key=codec, headers=headers)
    for record in run.read():
        received = " ".join(f"{name}={content}" for name, content in record.headers())
        run.say(record.key().decode(), f"intact {record.value() == value}, {received}")


@dialogue
def record_size(run):
    run.create_topic()
    for codec in "none", "gzip":
        producer = run.producer({"compression.type": codec, "message.max.bytes": 3_000_000})
        run.say(f"2 MB with {codec}", run.send(producer, b"x" * 2_000_000))


@dialogue
def positions(run):
    run.create_topic()
    producer, consumer = run.producer(), run.consumer()
    for value, timestamp in zip("abcd", [1000, 3000, 2000, 4000]):
        run.send(producer, value, timestamp=timestamp)
    for timestamp in 0, 2000, 3500, 5000:
        found = consumer.offsets_for_times(run.at(timestamp), TIMEOUT)[0]
        run.say(f"offset for time {timestamp}", found.offset)
    for offset in 2, 9:
        (deletion,) = run.admin.delete_records(run.at(offset)).values()
        run.say(f"delete before {offset}", outcome(deletion.result))
    run.say("start and end", consumer.get_watermark_offsets(run.at(0)[0], TIMEOUT))
    run.say("offset for time 0", consumer.offsets_for_times(run.at(0), TIMEOUT)[0].offset)
    for offset in 0, 9:
        run.say(f"read from {offset}", outcome(run.read, offset=offset, reset="error"))
        run.say(f"read from {offset} with reset", listing(run.read(offset=offset)))


@dialogue
def added_partitions(run):
    run.create_topic(2)
    member = run.member({"topic.metadata.refresh.interval.ms": 1000})
    await_counts([member], [2])
    run.admin.create_partitions([NewPartitions(run.name, 3)])[run.name].result()
    run.say("partitions", await_counts([member], [3]))


def run_dialogue(name):
    run = Run(f"{name}-{uuid.uuid4().hex[:8]}")
    with run.resources:
        try:
            DIALOGUES[name](run)
        except Exception as exception:
            run.say("FAILED", repr(exception))
    return "".join(f"{name}: {line}\n" for line in run.lines)


if sys.argv[2:3] == ["--child"]:
    run_child(*sys.argv[3:])
else:
    with ThreadPoolExecutor(len(DIALOGUES)) as pool:
        for lines in pool.map(run_dialogue, sys.argv[2:] or DIALOGUES):
            print(lines, end="", flush=True)
