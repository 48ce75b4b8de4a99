"""Round trips with Confluent's serializers, in each format and with the id in the payload and in a header. The topics decode payloads."""
import json
import sys

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2

bootstrap, pipeline_url, producer_url, ca, login = sys.argv[1:]
kafka = {"bootstrap.servers": bootstrap}


def pipeline():
    """Returns a client that may register. Each client is new, so that no answer comes from its cache."""
    return SchemaRegistryClient({"url": pipeline_url})


def application():
    """Returns a client with only the rights of a producer."""
    return SchemaRegistryClient({"url": producer_url, "ssl.ca.location": ca, "basic.auth.user.info": login})


def expect(what, got, want):
    if got != want:
        sys.exit(f"{what}: got {got!r}, want {want!r}")


class Avro:
    name, value = "avro", {"id": 7, "note": "for the café"}
    fields = [{"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"], "default": None}]

    def approve(self, subject):
        # A generator orders the keys in another way than the file does.
        pipeline().register_schema(subject, Schema(json.dumps({"fields": self.fields, "name": "shop.Order", "type": "record"}), "AVRO"))

    def serializer(self, client, conf, changed=False):
        fields = self.fields + [{"name": "paid", "type": "boolean", "default": False}] * changed
        return AvroSerializer(client, json.dumps({"type": "record", "name": "Order", "namespace": "shop", "fields": fields}), conf=conf), self.value

    def deserializer(self, client):
        return AvroDeserializer(client)


class JSON:
    name, value = "json", {"id": 7}

    def text(self, changed=False, **layout):
        properties = {"id": {"type": "integer"}} | ({"paid": {"type": "boolean"}} if changed else {})
        return json.dumps({"title": "Order", "type": "object", "properties": properties, "additionalProperties": False}, **layout)

    def approve(self, subject):
        pipeline().register_schema(subject, Schema(self.text(indent=2, sort_keys=True), "JSON"))

    def serializer(self, client, conf, changed=False):
        return JSONSerializer(self.text(changed), client, conf=conf), self.value

    def deserializer(self, client):
        return JSONDeserializer(None, schema_registry_client=client)


class Protobuf:
    """The pipeline registers .proto files, and the serializer sends the descriptors that protoc makes of them."""

    name = "protobuf"
    money = 'syntax = "proto3"; package shop; message Money { int64 cents = 1; }'
    order = """syntax = "proto3"; package shop; import "money.proto"; import "google/protobuf/timestamp.proto";
        message First {}
        message Order { Money total = 1; map<string, int32> items = 2; google.protobuf.Timestamp at = 3; }"""
    descriptors = [
        """name: "money.proto" package: "shop" syntax: "proto3"
        message_type { name: "Money" field { name: "cents" number: 1 label: LABEL_OPTIONAL type: TYPE_INT64 } }""",
        """name: "order.proto" package: "shop" syntax: "proto3" dependency: ["money.proto", "google/protobuf/timestamp.proto"]
        message_type { name: "First" }
        message_type { name: "Order"
          field { name: "total" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Money" }
          field { name: "items" number: 2 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".shop.Order.ItemsEntry" }
          field { name: "at" number: 3 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }
          MORE
          nested_type { name: "ItemsEntry" options { map_entry: true }
            field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
            field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_INT32 } } }""",
    ]

    def __init__(self):
        self.value = self.message("")

    def message(self, more):
        pool = descriptor_pool.DescriptorPool()
        pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
        for text in self.descriptors:
            pool.AddSerializedFile(text_format.Parse(text.replace("MORE", more), descriptor_pb2.FileDescriptorProto()).SerializeToString())
        return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))(total={"cents": 7}, items={"tea": 2}, at={"seconds": 1})

    def approve(self, subject):
        pipeline().register_schema("money.proto", Schema(self.money, "PROTOBUF"))
        pipeline().register_schema(subject, Schema(self.order, "PROTOBUF", [SchemaReference("money.proto", "money.proto", 1)]))

    def serializer(self, client, conf, changed=False):
        value = self.message('field { name: "paid" number: 4 label: LABEL_OPTIONAL type: TYPE_BOOL }') if changed else self.value
        return ProtobufSerializer(type(value), client, conf), value

    def deserializer(self, client):
        return ProtobufDeserializer(type(self.value), schema_registry_client=client)


admin, producer = AdminClient(kafka), Producer(kafka | {"enable.idempotence": True, "linger.ms": 0})


def send(topic, data, headers):
    """Returns the error's code, or the offset."""
    results = []
    producer.produce(topic, data, headers=headers, on_delivery=lambda error, sent: results.append(error.code() if error else sent.offset()))
    producer.flush(30)
    return results[0]


def serialize(kind, topic, client, conf, changed=False):
    serializer, value = kind.serializer(client, conf, changed)
    context = SerializationContext(topic, MessageField.VALUE, [])
    return serializer(value, context), context.headers


def play(kind, topic, conf):
    subject = topic + "-value"
    admin.create_topics([NewTopic(topic, 1, config={"value.payload.validation": "true"})])[topic].result()
    kind.approve(subject)
    settings = [{}, {"auto.register.schemas": False}, {"auto.register.schemas": False, "use.latest.version": True}]
    for offset, more in enumerate(settings):
        expect(f"{topic} with {more}", send(topic, *serialize(kind, topic, application(), conf | more)), offset)
    expect(f"the versions of {subject}", pipeline().get_versions(subject), [1])

    consumer = Consumer(kafka | {"group.id": topic, "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, 0, 0)])
    for _ in settings:
        record = consumer.poll(30)
        expect(f"{topic} has headers", bool(record.headers()), bool(conf))
        context = SerializationContext(topic, MessageField.VALUE, record.headers())
        expect(f"a record of {topic}", kind.deserializer(application())(record.value(), context), kind.value)
    consumer.close()

    try:
        serialize(kind, topic, application(), conf, changed=True)
        sys.exit(f"a producer has changed {subject}, want a refusal")
    except SchemaRegistryError as refusal:
        expect(f"a producer's change of {subject}", refusal.error_code, 40301)
    data, headers = serialize(kind, topic, pipeline(), conf, changed=True)
    expect(f"the versions of {subject}", pipeline().get_versions(subject), [1, 2])
    expect(f"a cut record of {topic}", send(topic, data[:-2], headers), KafkaError.INVALID_RECORD)
    expect(f"the next record of {topic}", send(topic, data, headers), len(settings))
    print(topic, "passed")


for kind in Avro(), Protobuf(), JSON():
    play(kind, kind.name + "-prefix", {})
    play(kind, kind.name + "-header", {"schema.id.serializer": header_schema_id_serializer})
