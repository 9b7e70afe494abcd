"""The serializers of confluent-kafka, with the schema registry; see ../README.md."""

import os
import sys
from importlib import import_module, resources
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.json_format import MessageToDict
from grpc_tools import protoc

ADDRESS, URL, STEP, *WRITERS = sys.argv[1:]
SCHEMAS = Path(os.environ["OTTLA_SCHEMAS"])
AUTHORITY = f"{os.environ['OTTLA_CERTIFICATES']}/ca.pem"
TIMEOUT = 30


def compile_order():
    """Returns the generated class. Also leaves the descriptors in `order.binpb`, for the Node program."""
    includes = [f"-I{SCHEMAS}", f"-I{resources.files('grpc_tools') / '_proto'}"]
    outputs = ["--python_out=.", "--descriptor_set_out=order.binpb", "--include_imports"]
    assert protoc.main(["protoc", *includes, *outputs, "address.proto", "order.proto"]) == 0
    sys.path.append(os.getcwd())
    return import_module("order_pb2").Order


Order = compile_order()


def order(writer, number):
    return {"number": number, "writer": writer, "to": {"city": "Zürau"}, "items": {"tea": 2}}


def registry(password="secret"):
    """Returns a new client, which has nothing cached."""
    return SchemaRegistryClient({"url": URL, "ssl.ca.location": AUTHORITY, "basic.auth.user.info": f"alice:{password}"})


def schema(form, reference):
    address, text = ((SCHEMAS / f"{name}.{form}").read_text() for name in ["address", "order"])
    subject = f"python-address-{form}"
    registry().register_schema(subject, Schema(address, form.upper()))
    return Schema(text, form.upper(), [SchemaReference(reference, subject, 1)])


def serialize(topic, form, value, registers, password="secret"):
    client, config = registry(password), {"auto.register.schemas": registers}
    context = SerializationContext(topic, MessageField.VALUE)
    if form == "avro":
        return AvroSerializer(client, schema(form, "shop.Address"), conf=config)(value, context)
    if form == "json":
        return JSONSerializer(schema(form, "address.json"), client, conf=config)(value, context)
    return ProtobufSerializer(Order, client, config)(Order(**value), context)


def deserialize(topic, form, data):
    context = SerializationContext(topic, MessageField.VALUE)
    if form == "avro":
        return AvroDeserializer(registry())(data, context)
    if form == "json":
        return JSONDeserializer(None, schema_registry_client=registry())(data, context)
    return MessageToDict(ProtobufDeserializer(Order, None, registry())(data, context))


def write(topic, form, writer):
    for status, registers, password in [(401, True, "wrong"), (404, False, "secret")]:
        try:
            serialize(topic, form, order(writer, 1), registers, password)
        except SchemaRegistryError as error:
            assert error.http_status_code == status, f"{topic}: {error}"
        else:
            sys.exit(f"{topic}: expected the status {status}")
    producer = Producer({"bootstrap.servers": ADDRESS})
    for number, registers in enumerate([True, False, True], 1):
        producer.produce(topic, serialize(topic, form, order(writer, number), registers))
    assert producer.flush(TIMEOUT) == 0, f"{topic}: records were not sent"
    assert registry().get_versions(f"{topic}-value") == [1], f"{topic}: more than one version"


def read(topic, form, writer):
    consumer = Consumer({"bootstrap.servers": ADDRESS, "group.id": "python", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, 0)])
    found = [deserialize(topic, form, message.value()) for message in consumer.consume(3, TIMEOUT)]
    assert found == [order(writer, number) for number in [1, 2, 3]], f"{topic}: {found}"
    consumer.close()


for writer in WRITERS:
    for form in ["avro", "json", "proto"]:
        {"write": write, "read": read}[STEP](f"{writer}-{form}", form, writer)
