"""The application of scaling_test.go with librdkafka. Arguments: bootstrap and topic."""
import itertools
import os
import sys
import threading
import time

from confluent_kafka import Consumer, Producer, ShareConsumer

BOOTSTRAP, TOPIC = sys.argv[1:]


def say(line):
    os.write(1, f"{line}\n".encode())


def report(role, error):
    if error:
        say(f"{role} failed: {error}")


def config(role):
    return {"bootstrap.servers": BOOTSTRAP, "error_cb": lambda error: report(role, error)}


def show(role, messages):
    for m in messages:
        if m.error():
            report(role, m.error())
        else:
            say(f"{role} got {m.value().decode()} after {int(time.time() * 1000) - m.timestamp()[1]}")


def consume(protocol):
    consumer = Consumer(config(protocol) | {
        "group.id": f"{TOPIC}-{protocol}", "group.protocol": protocol, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([TOPIC], on_revoke=lambda *_: report(protocol, "a rebalance"))
    while True:
        messages = consumer.consume(500, 0.05)
        show(protocol, messages)
        if messages:
            consumer.commit(asynchronous=False)


def work(role):
    consumer = ShareConsumer(config(role) | {"group.id": f"{TOPIC}-{role}"})
    consumer.subscribe([TOPIC])
    while True:
        show(role, consumer.poll(1))


def main():
    threading.excepthook = lambda failure: report(failure.thread.name, repr(failure.exc_value))
    for role, run in ("classic", consume), ("consumer", consume), ("share", work):
        threading.Thread(name=role, target=run, args=[role], daemon=True).start()
    producer = Producer(config("producer") | {"enable.idempotence": True})
    for n in itertools.count():
        producer.produce(TOPIC, key=str(n), value=str(n), on_delivery=lambda error, _: report("producer", error))
        producer.poll(0)
        time.sleep(0.02)


main()
