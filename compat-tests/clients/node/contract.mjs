// The scenarios, shared by all Node clients; see ../README.md.

import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'

export const TIMEOUT = 30_000

/** Directory of the installed packages, which are not in this one. */
export const modules = `${process.env.OTTLA_MODULES}/`

/** Options for TLS, and the user who logs in; undefined where the scenario needs none. */
export const { tls, user } = security(process.argv[4])

function security (scenario) {
  const file = name => readFileSync(`${process.env.OTTLA_CERTIFICATES}/${name}`)
  if (scenario === 'sasl-ssl') return { tls: { ca: file('ca.pem') }, user: { username: 'alice', password: 'secret' } }
  if (scenario === 'mtls') return { tls: { ca: file('ca.pem'), cert: file('client.pem'), key: file('client-key.pem') } }
  return {}
}

const HEADERS = [
  ['a', Buffer.from('1')],
  ['b', Buffer.from('two')],
  ['bytes', Buffer.from([0x00, 0xff, 0x80])],
  ['empty', Buffer.alloc(0)]
]
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']

const text = i => Buffer.from(`value ${i} ${'compressible '.repeat(i % 20)}`)

function record (key, value, more = {}) {
  const bytes = it => (it === null ? null : Buffer.from(it))
  return { key: bytes(key), value: bytes(value), headers: [], ...more }
}

function numbered (from, to, more) {
  return Array.from({ length: to - from }, (_, n) => record(`key-${from + n}`, text(from + n), more))
}

const shown = it => JSON.stringify(it, (_, value) => (value?.type === 'Buffer' ? Buffer.from(value.data).toString('latin1') : value))

function same (what, expected, seen) {
  if (!isDeepStrictEqual(expected, seen)) {
    throw new Error(`${what}: expected ${shown(expected)?.slice(0, 500)}, saw ${shown(seen)?.slice(0, 500)}`)
  }
}

async function roundTrip (client, partition, records, { first = 0, ...how } = {}) {
  await client.send(partition, records, how)
  const seen = await client.read(partition, first, records.length)
  same('offsets', records.map((_, n) => first + n), seen.map(it => it.offset))
  records.forEach((expected, n) => {
    const { key, value, headers } = seen[n]
    same(`offset ${first + n}`, [expected.key, expected.value, expected.headers], [key, value, headers])
  })
}

async function keys (client) {
  await client.send(null, numbered(0, 200))
  const seen = []
  for (let partition = 0; partition < 4; partition++) {
    const [low, high] = await client.ends(partition)
    if (high > low) seen.push(...(await client.read(partition, low, high - low)))
  }
  same('values', numbered(0, 200).map(it => String(it.value)).sort(), seen.map(it => String(it.value)).sort())
}

async function time (client) {
  const base = Date.now() - 60_000
  await client.send(0, [0, 1, 2].map(i => record(`key-${i}`, text(i), { timestamp: base + 1000 * i })))
  const times = [base, base + 1, base + 2000, base + 2001]
  same('offsets of times', [0, 1, 2, null], await client.offsetsOf(0, times))
  const [first] = await client.read(0, 1, 2)
  same('the record at the time', [1, base + 1000, text(1)], [first.offset, first.timestamp, first.value])
}

async function transactions (client) {
  for (const first of [0, 10, 20]) {
    await client.transaction(0, numbered(first, first + 10), first !== 10)
  }
  const expected = [...numbered(0, 10), ...numbered(20, 30)]
  const seen = await client.read(0, 0, expected.length)
  same('committed records', expected.map(it => it.value), seen.map(it => it.value))
}

// Prints the records of each read, which has the form FROM:COUNT. This uses the client's group consumer, because only
// that has the client's own rule for the next offset to fetch.
async function history (client, reads) {
  for (const read of reads) {
    const [from, count] = read.split(':')
    const seen = []
    await new Promise((resolve, reject) => {
      setTimeout(() => reject(new Error(`${seen.length} of ${count} records from ${from}`)), TIMEOUT)
      const onRecord = (offset, key, value) => {
        seen.push(`${offset} ${key} ${value ?? 'null'}`)
        if (seen.length === Number(count)) resolve()
      }
      client.consume(from, onRecord).catch(reject)
    })
    // Wait for the write, or the exit would cut a long output short.
    await new Promise(resolve => process.stdout.write(`${seen.join('\n')}\n`, resolve))
  }
}

async function admin (client, topic) {
  const made = `${topic}-made`
  await client.create(made, 3, { 'retention.ms': '3600000' })
  await eventually('partitions', 3, () => client.partitions(made))
  await eventually('retention.ms', '3600000', () => client.config(made, 'retention.ms'))
  await wait()
  await client.alter(made, 'retention.ms', '7200000')
  await eventually('retention.ms', '7200000', () => client.config(made, 'retention.ms'))
  await client.grow(made, 5)
  await eventually('partitions', 5, () => client.partitions(made))
  await wait()
  await client.drop(made)
  await eventually('partitions', null, () => client.partitions(made))
}

// Retries, because Apache Kafka responds from a metadata image that may be a moment old.
async function eventually (what, expected, look) {
  const end = Date.now() + 10_000
  let seen = await look()
  while (seen !== expected && Date.now() < end) {
    await pause(50)
    seen = await look()
  }
  same(what, expected, seen)
}

async function wait () {
  console.log('ready')
  await once(process.stdin, 'data')
}

async function run (client, topic, scenario) {
  if (CODECS.includes(scenario)) {
    return roundTrip(client, 1, numbered(0, 200), { codec: scenario })
  }
  switch (scenario) {
    case 'sasl-ssl':
    case 'mtls':
      return roundTrip(client, 1, numbered(0, 200))
    case 'headers':
      return roundTrip(client, 0, numbered(0, 10, { headers: HEADERS }))
    case 'nulls':
      return roundTrip(client, 0, [record('gone', null), record(null, 'value'), record('empty', '')])
    case 'keys':
      return keys(client)
    case 'time':
      return time(client)
    case 'admin':
      return admin(client, topic)
    case 'large':
      // The client sends the records of one call in one batch, and the size of a batch is limited.
      for (const [first, letter] of ['a', 'b', 'c'].entries()) {
        await roundTrip(client, 2, [record(null, letter.repeat(990_000))], { first })
      }
      return same('offsets', [0, 1, 2], (await client.read(2, 0, 3)).map(it => it.offset))
    case 'batches': {
      await roundTrip(client, 0, numbered(0, 10_000), { codec: 'gzip' })
      const [first] = await client.read(0, 5003, 10)
      return same('in the middle of a batch', [5003, text(5003)], [first.offset, first.value])
    }
    case 'idempotent':
      return roundTrip(client, 0, numbered(0, 500), { idempotent: true })
    case 'transactions':
      return transactions(client)
    case 'history':
      return history(client, process.argv.slice(5))
    case 'reconnect':
      await roundTrip(client, 0, numbered(0, 10))
      await wait()
      return roundTrip(client, 0, numbered(10, 20), { first: 10 })
  }
  const protocol = { group: 'classic', 'group-848': 'consumer' }[scenario]
  if (protocol) {
    const leave = await client.join(protocol, (partition, offset, value) => console.log(`${partition} ${offset} ${value}`))
    await once(process.stdin, 'data')
    return leave()
  }
  throw new Error(`there is no scenario ${scenario}`)
}

export async function main (Client) {
  const [address, topic, scenario] = process.argv.slice(2)
  try {
    const client = new Client(address, topic)
    await run(client, topic, scenario)
    await client.close()
  } catch (error) {
    console.error(error)
    process.exit(1)
  }
  process.exit(0)
}
