"""Writes or reads an archive with librdkafka. A record's bytes follow from its partition and offset, so a reader can check all of them.

The only argument is a task in JSON, and each line of the output is a report in JSON. archive_test.go describes both.
"""
import itertools
import json
import os
import random
import signal
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

BURST = 12
BUSY_PARTITIONS = 24
NOISE = random.Random(0).randbytes(1 << 24)

task = json.loads(sys.argv[1])
report = {"Ends": task["Starts"], "Records": 0, "Late": 0, "Queued": 0}
reported = 0


def value(partition, offset):
    """Compression saves the three quarters that are padding."""
    size = task["RecordBytes"]
    start = (partition * 1_000_003 + offset * size) % (len(NOISE) - size)
    return (b"%d %d " % (partition, offset) + NOISE[start:start + size // 4]).ljust(size)


def print_report(after_seconds=1):
    global reported
    if time.monotonic() - reported >= after_seconds:
        print(json.dumps(report), flush=True)
        reported = time.monotonic()


def fail(reason):
    print(reason, file=sys.stderr, flush=True)
    os._exit(1)


def on_error(error):
    """librdkafka recovers from lost connections. A response that it cannot accept would come again."""
    if error.fatal() or error.code() == KafkaError._BAD_MSG or "Invalid response size" in error.str():
        fail(error.str())


def on_delivery(error, record):
    if error:
        fail(f"{record.topic()}-{record.partition()}: {error.str()}")
    report["Ends"][record.topic()][record.partition()] += 1
    report["Records"] += 1
    report["Queued"] -= 1
    if (record.latency() or 0) > task["LateSeconds"]:
        report["Late"] += 1


def bursts(offsets):
    """Yields partitions, and how many records they get. Each gets some, and the first and the last few get most."""
    partitions = range(len(offsets))
    for partition in partitions:
        if offsets[partition] == 0:
            yield partition, 1
    busy = itertools.cycle([0, *partitions[1 - BUSY_PARTITIONS:]])
    for partition in itertools.cycle(partitions):
        yield partition, 1
        for _ in range(8):
            yield next(busy), BURST


def write():
    stopped = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    producer = Producer(task["Config"], error_cb=on_error)
    [(topic, starts)] = task["Starts"].items()
    offsets = list(starts)
    due = time.monotonic()
    for partition, records in bursts(offsets):
        in_bulk = sum(offsets) * task["RecordBytes"] < task["BulkBytes"]
        rate = task["BulkRate"] if in_bulk else task["LaterRate"]
        if rate == 0 or stopped.is_set():
            break
        for _ in range(records):
            producer.produce(topic, value(partition, offsets[partition]), partition=partition, on_delivery=on_delivery)
            offsets[partition] += 1
            report["Queued"] += 1
        due += records * task["RecordBytes"] / rate
        producer.poll(0)
        while time.monotonic() < due or len(producer) > 2000:
            producer.poll(0.1)
            print_report()
        print_report()
    producer.flush()
    print_report(after_seconds=0)


def read():
    consumer = Consumer(task["Config"], error_cb=on_error)
    ends = report["Ends"]
    consumer.assign([TopicPartition(topic, partition, start) for topic in ends for partition, start in enumerate(ends[topic])])
    while True:
        for record in consumer.consume(100, 0.5):
            where = f"{record.topic()}-{record.partition()}"
            if record.error():
                fail(f"{where}: {record.error().str()}")
            offset = ends[record.topic()][record.partition()]
            if record.offset() != offset:
                fail(f"{where}: got offset {record.offset()}, want {offset}")
            if record.value() != value(record.partition(), offset):
                fail(f"{where}: offset {offset} has other bytes than were written: {record.value()[:16]}")
            ends[record.topic()][record.partition()] += 1
            report["Records"] += 1
        print_report()


{"write": write, "read": read}[task["Action"]]()
