// The parts of `console.mjs` that check whether pages show what is true.
// `compat/operations/console/pages.rs` starts the nodes.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { modules } from './contract.mjs'

const { OTTLA_PROGRAM, OTTLA_BROKER, OTTLA_NODE, OTTLA_PIDS, OTTLA_SOURCE, OTTLA_SOURCE_PID } = process.env
const DAY = 86_400_000

/** Runs a command whose words have no spaces, and returns its output. */
function ottla (line, { input, broker = OTTLA_BROKER } = {}) {
  return execFileSync(OTTLA_PROGRAM, [...line.split(' '), '-b', broker], { input, encoding: 'utf8', stdio: 'pipe' })
}

const jsonLines = records => records.map(record => `${JSON.stringify(record)}\n`).join('')
const produce = (topic, records, broker) => ottla(`produce ${topic} --from-json`, { input: jsonLines(records), broker })
const range = length => [...Array(length).keys()]

/** Kills a node of the check's own cluster. */
function kill (node) {
  const pids = Object.fromEntries(OTTLA_PIDS.split(',').map(pair => pair.split('=')))
  process.kill(Number(pids[node]), 'SIGKILL')
}

/** Writes a record in a transaction that stays open. Returns a function that commits it. */
async function beginTransaction (topic, value) {
  const { Kafka, logLevel, Partitioners } = createRequire(modules)('kafkajs')
  const kafka = new Kafka({ brokers: [OTTLA_BROKER], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ transactionalId: 'checkout', transactionTimeout: 600_000, createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic, messages: [{ value }] })
  return async () => {
    await transaction.commit()
    await producer.disconnect()
  }
}

/** Checks that no table needs scrolling sideways, and that no short name is broken, on screens of several widths. */
async function checkWidths ({ page, open }, paths) {
  const original = page.viewportSize()
  for (const path of paths) {
    await open(path)
    for (const width of [390, 760, 920, 1120, 1280]) {
      await page.setViewportSize({ width, height: 800 })
      const faults = await page.evaluate(() => {
        const cut = [document.documentElement, ...document.querySelectorAll('.scroll')].filter(box => box.scrollWidth > box.clientWidth)
        const broken = [...document.querySelectorAll('td .name')].filter(name => name.textContent.length < 16 && name.offsetHeight > 30)
        return [...cut, ...broken].map(element => element.innerText.slice(0, 80))
      })
      assert.deepEqual(faults, [], `${path} at ${width} pixels`)
    }
  }
  await page.setViewportSize(original)
}

export async function search (browser) {
  const { page, open, click, fill, expect, column } = browser
  const now = Date.now()
  ottla('topic create orders --partitions 2')
  produce('orders', range(60).map(n => ({ partition: 1, key: 'a  b', value: `hit old ${n}`, timestamp_ms: now - 3 * DAY + n })))
  produce('orders', range(5000).map(n => ({ partition: 0, value: n % 100 ? 'miss' : `hit new ${n}`, timestamp_ms: now - 5000 + n })))
  await open('/records?topic=orders')
  await fill({ Text: 'hit' })
  await click('Search')
  assert.deepEqual(await column(5), range(50).map(n => `hit new ${4900 - 100 * n}`))
  await click('Older →')
  assert.deepEqual(await column(5), range(50).map(n => `hit old ${59 - n}`))
  assert.equal((await column(4))[0], 'a  b')

  await fill({ From: '1h' })
  await click('Export…')
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download' }).click()])
  const exported = readFileSync(await file.path(), 'utf8').trim().split('\n').map(line => JSON.parse(line).value)
  assert.deepEqual(exported, range(50).map(n => `hit new ${100 * n}`))

  ottla('topic create loaded --partitions 1')
  produce('loaded', [{ value: 'today' }, ...range(1000).map(n => ({ value: `loaded ${n}`, timestamp_ms: now - DAY + n }))])
  await open('/records?topic=loaded')
  await expect('Timestamps are out of order')
  await fill({ Before: '@2h' })
  await click('Search')
  await click('Older →')
  await click('950')
  await click(/Records of loaded/)
  assert.equal(await page.getByLabel('Before').inputValue(), '@2h')
  assert.equal((await column(5))[0], 'loaded 949')
  await checkWidths(browser, ['/records?topic=orders&text=old'])
}

export async function live (browser) {
  const { page, context, open, expect, logIn } = browser
  // Let pages refresh twice a second instead of every ten seconds.
  await context.addInitScript(() => {
    const original = window.setTimeout
    window.setTimeout = (action, ms) => original(action, ms === 10_000 ? 500 : ms)
  })
  ottla('topic create orders --partitions 1')
  produce('orders', range(5).map(n => ({ value: `old ${n}` })))
  await open('/tail?topic=orders')
  ottla('topic delete orders')
  await expect('topic orders does not exist')
  assert.equal(await page.innerText('#pulse'), 'not updating')
  ottla('topic create orders --partitions 1')
  produce('orders', range(3).map(n => ({ value: `new ${n}` })))
  for (const text of ['created again', 'new 0', 'new 2']) await expect(text)
  const commit = await beginTransaction('orders', 'in a transaction')
  await expect(/^pending$/)
  await commit()
  await page.getByText(/^pending$/).waitFor({ state: 'detached' })
  assert.equal(await page.innerText('#pulse'), 'live')

  ottla('group seek billing orders --to-earliest')
  ottla('rule set durable --topics orders,payments --except scratch --min-isr 2')
  ottla('acl add --allow-principal User:olga --topic pay --resource-pattern-type prefixed --operation Read')
  ottla(`config set --topic orders leader.replication.throttled.replicas=${range(40).map(n => `${n}:3`)}`)
  await checkWidths(browser, ['/', '/topics', '/topic?name=orders', '/groups', '/group?name=billing', '/audit', '/rules', '/access', '/controllers'])
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  assert.equal(await page.evaluate(() => document.activeElement.id), 'main', 'the first link skips the navigation')

  await open('/group?name=billing')
  ottla('group delete billing')
  await expect('Not found')
  await open('/')
  await context.clearCookies()
  await page.getByRole('heading', { name: 'Log in' }).waitFor()
  await logIn('admin')

  await open('/')
  await expect('Brokers running')
  await page.setViewportSize({ width: 240, height: 800 })
  await page.getByRole('link', { name: 'Broker 3' }).focus()
  const state = () => page.evaluate(() => [document.activeElement.textContent, String(getSelection()), document.querySelector('.scroll').scrollLeft])
  await page.evaluate(() => {
    getSelection().selectAllChildren(document.querySelector('.figures dt'))
    document.querySelector('.scroll').scrollLeft = 20
  })
  assert.deepEqual(await state(), ['Broker 3', 'Brokers running', 20])
  kill(8)
  await expect('2 of 3')
  assert.deepEqual(await state(), ['Broker 3', 'Brokers running', 20])

  const tail = await context.newPage()
  await tail.goto(new URL('/tail?topic=orders', page.url()).href)
  browser.expectFailedRequests()
  kill(3)
  await expect('not updating since')
  await tail.locator('#pulse.bad').waitFor()
}

export async function unseen (browser) {
  await withFewRights(browser)
  await ofAMirror(browser)
  await withoutControllers(browser)
}

async function withFewRights ({ page, open, click, expect, shows, waitOn, logIn }) {
  ottla('topic create secret --partitions 3 --replication-factor 1')
  ottla('topic create orders --partitions 1')
  ottla('acl add --allow-principal User:olga --cluster --operation Alter')
  ottla('acl add --allow-principal User:olga --topic orders --operation Describe')
  const commit = await beginTransaction('orders', 'open')
  await click('Log out')
  await logIn('olga')
  await waitOn('/', () => shows('that this login may not describe'))
  assert(!await shows('All is well'))
  assert.equal(await page.getByRole('link', { name: 'Quotas' }).count(), 0)
  await page.getByRole('row', { name: 'Broker 8' }).getByRole('link', { name: 'Drain…' }).click()
  await expect(/broker 8 has \d topics? that this login may not describe/)
  await open('/quotas', 403)
  await expect('needs DescribeConfigs on the cluster')
  await waitOn('/transactions', () => shows('could not be checked: orders-0'))
  assert(!await shows('No open transaction'))
  await commit()
  await click('Log out')
  await logIn('admin')
}

async function ofAMirror ({ page, open, expect, shows, waitOn, picture }) {
  const source = { broker: OTTLA_SOURCE }
  const records = length => range(length).map(n => ({ value: `${n}` }))
  for (const topic of ['events', 'promoted']) {
    ottla(`topic create ${topic} --partitions 1`, source)
    produce(topic, records(10), OTTLA_SOURCE)
  }
  ottla(`mirror create old --from ${OTTLA_SOURCE}`)
  ottla('mirror describe old --wait')
  await waitOn('/mirrors', async () => await page.locator('.badge.good').count() === 1)

  ottla('mirror pause old')
  await waitOn('/mirror?name=old', () => shows('lag unknown'))
  await expect('mirror resume old')
  produce('events', records(400), OTTLA_SOURCE)
  ottla('topic trim events --to-offset 310', source)
  ottla('mirror resume old')
  await waitOn('/mirror?name=old', () => shows('skipped offsets'))
  await expect(/\b300\b.*offsets|offsets.*\b300\b/)
  await open('/')
  await expect('Mirrors that need attention')
  assert(!await shows('All is well'))

  ottla('mirror promote old --topic promoted')
  produce('promoted', records(5), OTTLA_SOURCE)
  await waitOn('/mirror?name=old', () => shows('are only at the source'))
  process.kill(Number(OTTLA_SOURCE_PID), 'SIGKILL')
  await waitOn('/mirror?name=old', () => shows('check that the brokers reach'))
  await expect('lag unknown')
  assert.equal(await page.locator('.badge.good').count(), 0)
  await picture('mirror')
}

async function withoutControllers ({ page, expect, shows, waitOn, picture }) {
  const first = JSON.parse(ottla('cluster quorum --json')).leader
  const second = [3, 5, 8].find(node => node !== first && node !== Number(OTTLA_NODE))
  kill(first)
  await waitOn('/controllers', () => shows('start it, or check its log'))
  const cells = await page.getByRole('row', { name: `Node ${first}` }).first().getByRole('cell').allInnerTexts()
  assert.deepEqual(cells.slice(-2), ['–', '–'])
  kill(second)
  await waitOn('/controllers', () => shows('A majority of the voters must run'))
  await expect(/^8@127/)
  await picture('controllers')
}

/** Broker 3 runs Apache Kafka, and leads the topic. */
export async function kafka ({ page, open, click, fill, expect, column, shows, waitOn }) {
  ottla('topic create orders --partitions 1 --replication-factor 1')
  ottla('partition move --topic orders --broker-list 3')
  produce('orders', range(70).map(n => ({ key: `${n}`, value: `order ${n}` })))
  ottla('group seek billing orders --to-earliest')
  await waitOn('/', () => shows('3 of 3'))
  const cells = await page.getByRole('row', { name: 'Broker 3' }).getByRole('cell').allInnerTexts()
  assert.deepEqual(cells.slice(-3, -1), ['–', '–'], 'traffic that Kafka does not report is unknown')
  await open('/records?topic=orders')
  await fill({ From: '1h', Text: 'order' })
  await click('Search')
  await click('Older →')
  assert.deepEqual(await column(5), range(20).map(n => `order ${19 - n}`))
  await open('/tail?topic=orders')
  const commit = await beginTransaction('orders', 'in a transaction')
  await expect(/^pending$/)
  await commit()
  await page.getByText(/^pending$/).waitFor({ state: 'detached' })
  for (const path of ['/topics', '/topic?name=orders', '/groups', '/group?name=billing', '/transactions', '/replication', '/changes',
    '/balance', '/controllers', '/clients', '/users', '/quotas', '/rules', '/audit', '/configs?type=broker&name=3']) {
    await open(path)
    assert.deepEqual(await page.locator('.notice.bad').allInnerTexts(), [], path)
  }
}

/** The serializers for Python and Node have each written three orders in each format. */
export async function serializers ({ open, click, fill, expect, column }) {
  for (const writer of ['python', 'node']) {
    for (const format of ['avro', 'json', 'proto']) {
      await open(`/records?topic=${writer}-${format}`)
      await fill({ Text: 'Zürau', Field: 'number=2' })
      await click('Search')
      const values = await column(5)
      assert.equal(values.length, 1, `${writer}-${format}: ${values}`)
      assert.match(values[0], new RegExp(`"writer": ?"${writer}"`))
      await click('1')
      await click(/^Schema \d+$/)
      await expect('writer')
    }
  }
}
