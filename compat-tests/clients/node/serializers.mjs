// The serializers of @confluentinc/schemaregistry, with kafkajs for the records; see ../README.md.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { Agent } from 'node:https'
import { createRequire } from 'node:module'
import { modules } from './contract.mjs'

const require = createRequire(modules)
const confluent = require('@confluentinc/schemaregistry')
const { createFileRegistry, fromBinary, fromJson, toJson } = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const { Kafka, logLevel } = require('kafkajs')

const [address, url, step, ...writers] = process.argv.slice(2)
const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING })
const Order = createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync('order.binpb'))).getMessage('shop.Order')
const { VALUE } = confluent.SerdeType
const FORMATS = {
  avro: { Serializer: confluent.AvroSerializer, Deserializer: confluent.AvroDeserializer, reference: 'shop.Address' },
  json: { Serializer: confluent.JsonSerializer, Deserializer: confluent.JsonDeserializer, reference: 'address.json' },
  proto: { Serializer: confluent.ProtobufSerializer, Deserializer: confluent.ProtobufDeserializer }
}

const order = (writer, number) => ({ number, writer, to: { city: 'Zürau' }, items: { tea: 2 } })

/** Returns a new client, which has nothing cached. */
function registry (password = 'secret') {
  const httpsAgent = new Agent({ ca: readFileSync(`${process.env.OTTLA_CERTIFICATES}/ca.pem`) })
  return new confluent.SchemaRegistryClient({
    baseURLs: [url],
    basicAuthCredentials: { credentialsSource: 'USER_INFO', userInfo: `alice:${password}` },
    createAxiosDefaults: { httpsAgent, proxy: false }
  })
}

function serialize (topic, format, value, config, password) {
  const serializer = new FORMATS[format].Serializer(registry(password), VALUE, { validate: true, ...config })
  if (format !== 'proto') return serializer.serialize(topic, value)
  serializer.registry.add(Order)
  return serializer.serialize(topic, fromJson(Order, value))
}

async function deserialize (topic, format, bytes) {
  const value = await new FORMATS[format].Deserializer(registry(), VALUE, { validate: true }).deserialize(topic, bytes)
  return format === 'proto' ? toJson(Order, value) : JSON.parse(JSON.stringify(value))
}

/** The Avro and JSON serializers derive a schema from the value, so one with a reference is registered by hand. */
async function registerWithReference (subject, format) {
  const file = name => ({
    schemaType: format.toUpperCase(),
    schema: readFileSync(`${process.env.OTTLA_SCHEMAS}/${name}.${format}`, 'utf8')
  })
  const reference = { name: FORMATS[format].reference, subject: `node-address-${format}`, version: 1 }
  await registry().register(reference.subject, file('address'))
  await registry().updateConfig(subject, { compatibility: 'NONE' })
  await registry().register(subject, { ...file('order'), references: [reference] })
}

async function write (topic, format, writer) {
  const value = (number, config, password) => serialize(topic, format, order(writer, number), config, password)
  await assert.rejects(value(1, { autoRegisterSchemas: true }, 'wrong'), { status: 401 })
  await assert.rejects(value(1, { autoRegisterSchemas: false }), { status: 404 })
  const values = [await value(1, { autoRegisterSchemas: true }), await value(2, { autoRegisterSchemas: false })]
  assert.deepEqual(await value(1, { autoRegisterSchemas: true }), values[0])
  if (format !== 'proto') await registerWithReference(`${topic}-value`, format)
  values.push(await value(3, { useLatestVersion: true }))
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: values.map(value => ({ value })) })
  await producer.disconnect()
}

async function read (topic, format, writer) {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 20 })
  await consumer.subscribe({ topic, fromBeginning: true })
  const values = []
  await new Promise((resolve, reject) => {
    consumer.run({ eachMessage: async ({ message }) => values.push(message.value) === 3 && resolve() }).catch(reject)
  })
  await consumer.disconnect()
  for (const [index, bytes] of values.entries()) {
    assert.deepEqual(await deserialize(topic, format, bytes), order(writer, index + 1))
  }
}

for (const writer of writers) {
  for (const format of Object.keys(FORMATS)) {
    console.log(step, writer, format)
    await { write, read }[step](`${writer}-${format}`, format, writer)
  }
}
