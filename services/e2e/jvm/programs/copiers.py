"""The applications of lost_responses_test.go with librdkafka. Arguments: bootstrap and names. They close at the end of the input."""
import os
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, ShareConsumer

BOOTSTRAP, *NAMES = sys.argv[1:]
stopped = threading.Event()


def say(line):
    os.write(1, f"{line}\n".encode())


def check(error):
    if error:
        raise KafkaException(error)


def commit(consumer):
    """librdkafka leaves a commit to the application after three broken connections, and a heartbeat's drop breaks one too."""
    while True:
        try:
            return consumer.commit(asynchronous=False)
        except KafkaException as failure:
            if failure.args[0].code() != KafkaError._TRANSPORT:
                raise


class Copier:
    def __init__(self, name):
        self.name = name
        self.traits = name.split(".")
        self.config = {"bootstrap.servers": BOOTSTRAP, "client.id": name, "reconnect.backoff.max.ms": 500}
        # After it has bootstrapped again, librdkafka can wait for a broker that it has discarded, and never send TxnOffsetCommit.
        self.config["metadata.recovery.strategy"] = "none"
        producing = {"transactional.id": name} if "transactional" in self.traits else {"enable.idempotence": True}
        self.producer = Producer(self.config | producing)

    def run(self):
        if "share" in self.traits:
            self.work()
        else:
            self.consume()
        say(f"{self.name} closed")

    def write(self, values):
        for value in values:
            self.producer.produce("out", key=self.name, value=value, on_delivery=lambda error, _: check(error))
        self.producer.flush()

    def copy(self, messages):
        for m in messages:
            check(m.error())
        self.write(m.value() for m in messages)
        for m in messages:
            say(f"{self.name} copied {m.value().decode()}")

    def work(self):
        with ShareConsumer(self.config | {"group.id": self.name}) as consumer:
            consumer.subscribe(["in"])
            while not stopped.is_set():
                if messages := list(consumer.poll(0.2)):
                    self.copy(messages)
                    consumer.commit_sync()

    def consume(self):
        config = self.config | {"group.id": self.name, "group.protocol": self.traits[1], "auto.offset.reset": "earliest", "enable.auto.commit": False}
        if "classic" in self.traits:
            config["heartbeat.interval.ms"] = 500
        if "static" in self.traits:
            config["group.instance.id"] = "pod"
        consumer = Consumer(config)
        consumer.subscribe(["in"])
        if "transactional" in self.traits:
            self.producer.init_transactions()
            self.producer.begin_transaction()
            self.write(["aborted"])
            self.producer.abort_transaction()
        while not stopped.is_set():
            if messages := consumer.consume(100, 0.2):
                self.process(consumer, messages)
        consumer.close()

    def process(self, consumer, messages):
        if "transactional" in self.traits:
            self.producer.begin_transaction()
            self.copy(messages)
            self.producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
            self.producer.commit_transaction()
        else:
            self.copy(messages)
            commit(consumer)


def main():
    threading.excepthook = lambda failure: say(f"{failure.thread.name} failed: {failure.exc_value!r}")
    for name in NAMES:
        threading.Thread(name=name, target=Copier(name).run).start()
    sys.stdin.read()
    stopped.set()


main()
