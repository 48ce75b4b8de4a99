"""Copies the topic input to a topic of its own with librdkafka, exactly once. The arguments are a file of settings and that topic."""
import json
import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer

settings, output = json.load(open(sys.argv[1])), sys.argv[2]
# The manual recommends this for applications with transactions.
settings["metadata.recovery.strategy"] = "none"
consumer = Consumer(settings | {"group.id": output, "group.instance.id": output, "auto.offset.reset": "earliest", "enable.auto.commit": False})
producer = Producer(settings | {"transactional.id": output})


def insist(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except KafkaException as e:
            if not e.args[0].retriable():
                raise


def restart():
    print("send_offsets_to_transaction hangs", flush=True)
    os.execv(sys.executable, [sys.executable, *sys.argv])


def send_offsets():
    """The library can hang here after the group's coordinator has left Metadata, as with Kafka: github.com/confluentinc/librdkafka/issues/5511."""
    watchdog = threading.Timer(40, restart)
    watchdog.start()
    try:
        insist(producer.send_offsets_to_transaction, consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
    finally:
        watchdog.cancel()


consumer.subscribe(["input"])
insist(producer.init_transactions)
while True:
    records = [r for r in consumer.consume(500, 0.5) if not r.error()]
    if not records:
        continue
    producer.begin_transaction()
    try:
        for r in records:
            producer.produce(output, b"%d %d %s" % (r.partition(), r.offset(), r.value()), r.key(), partition=r.partition())
        send_offsets()
        insist(producer.commit_transaction)
    except KafkaException as e:
        if not e.args[0].txn_requires_abort():
            raise
        print("aborting:", e, flush=True)
        insist(producer.abort_transaction)
        for position in consumer.committed(consumer.assignment()):
            position.offset = max(position.offset, 0)
            consumer.seek(position)
