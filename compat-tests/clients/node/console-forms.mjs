// The parts of `console.mjs` that check whether forms do what they show.
// `compat/operations/console/forms.rs` starts the nodes.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createRequire } from 'node:module'
import { modules } from './contract.mjs'

const { OTTLA_PROGRAM, OTTLA_BROKER, OTTLA_PIDS } = process.env

/** Runs a command whose words have no spaces, and returns its output. */
function ottla (line, input) {
  return execFileSync(OTTLA_PROGRAM, [...line.split(' '), '-b', OTTLA_BROKER], { input, encoding: 'utf8', stdio: 'pipe' })
}

const json = line => JSON.parse(ottla(`${line} --json`))
const produce = (topic, count, value = 'x') => ottla(`produce ${topic}`, `${value}\n`.repeat(count))
const replicas = topic => json(`partition list --topic ${topic}`).partitions.map(partition => partition.replicas)
const committed = () => Number(ottla('group seek billing --to-current --export').split(',')[2])

function records (topic) {
  const [{ start_offset: start, end_offset: end }] = json(`topic describe ${topic}`).topics[0].partitions
  return end - start
}

/** Calls `work` with a transactional producer. A transaction that it leaves open stays open. */
async function withProducer (work) {
  const { Kafka, logLevel, Partitioners } = createRequire(modules)('kafkajs')
  const kafka = new Kafka({ brokers: [OTTLA_BROKER], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ transactionalId: 'checkout', transactionTimeout: 600_000, createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  await work(producer).finally(() => producer.disconnect())
}

async function begin (producer, ...topics) {
  const transaction = await producer.transaction()
  for (const topic of topics) await transaction.send({ topic, messages: [{ value: 'paid' }] })
  return transaction
}

export async function confirmations (browser) {
  ottla('topic create orders --partitions 1')
  produce('orders', 100)
  ottla('group seek billing orders --to-earliest')
  await changeFormsAfterThePreview(browser)
  await reloadAndDoubleClick(browser)
  await abortOnlyTheChosenTransaction(browser)
  await keepFormsAfterErrors(browser)
  await finishSmallJobs(browser)
}

async function changeFormsAfterThePreview ({ page, open, click, fill, expect }) {
  await open('/seek?group=billing')
  await fill({ 'Time, offset': '2026-01-31 12:00' })
  await click('Preview')
  await expect('would be ignored')
  await page.getByLabel('Move to').selectOption('offset')
  await fill({ 'Time, offset': '30' })
  await click('Preview')
  await fill({ 'Time, offset': '40' })
  await click('Reset the offsets of billing')
  await expect('the form has changed')
  assert.equal(committed(), 0)
  await click('Reset the offsets of billing')
  await expect('Done.')
  assert.equal(committed(), 40)

  ottla('user set bob --password old')
  await open('/set-user')
  await fill({ User: 'bob' })
  await page.getByLabel('Password').fill('first')
  await click('Preview')
  await expect('This replaces the password')
  await page.getByLabel('Password').fill('second')
  await click('Save the user')
  await expect('the form has changed')
  await click('Save the user')
  await expect('Done.')

  await open('/seek?group=billing&to=latest&topic=orders')
  ottla('group delete billing')
  await click('Reset the offsets of billing')
  await expect('the group was deleted')
  assert.doesNotMatch(ottla('group list'), /billing/)
  console.log('got a new preview for a changed form, and for a deleted group')
}

async function reloadAndDoubleClick ({ page, context, open, click, fill, expect }) {
  const network = await context.newCDPSession(page)
  await network.send('Network.enable')
  async function doubleClick (name) {
    const conditions = { offline: false, downloadThroughput: -1, uploadThroughput: -1 }
    const button = page.getByRole('button', { name, exact: true })
    await button.scrollIntoViewIfNeeded()
    // Slow replies keep the page on the screen for the second click.
    await network.send('Network.emulateNetworkConditions', { ...conditions, latency: 1000 })
    await button.evaluate(element => [0, 250].forEach(delay => setTimeout(() => element.click(), delay)))
    await expect('This form was sent before')
    await network.send('Network.emulateNetworkConditions', { ...conditions, latency: 0 })
  }
  ottla('group seek billing orders --to-earliest')
  await open('/seek?group=billing&to=shift&value=10')
  await doubleClick('Reset the offsets of billing')
  await expect('Done.')
  assert.equal(committed(), 10)
  await open('/produce?topic=orders')
  await fill({ Value: 'once' })
  await doubleClick('Produce')
  assert.equal(records('orders'), 101)

  await open('/resend?topic=orders&partition=0&offset=100')
  await click('Send')
  await page.reload()
  await expect('This form was sent before')
  assert.equal(records('orders'), 102)
  await open('/empty-topic?topic=orders')
  produce('orders', 2)
  await click('Empty the topic orders')
  produce('orders', 5)
  await page.reload()
  await expect('This form was sent before')
  assert.equal(records('orders'), 7)
  console.log('a reload and a double click repeated nothing')
}

async function abortOnlyTheChosenTransaction ({ open, click, expect, waitOn, shows }) {
  await withProducer(async producer => {
    const first = await begin(producer, 'orders')
    await waitOn('/transactions', () => shows('Abort…'))
    await click('Abort…')
    await first.commit()
    const second = await begin(producer, 'orders')
    await click('Abort the transaction and fence its producer')
    await expect('the transaction that you chose has ended')
    await second.commit()
  })
  await open('/terminate?id=checkout', 400)
  console.log('did not abort the next transaction')
}

async function keepFormsAfterErrors ({ page, open, click, fill, expect }) {
  await open('/create-topic')
  await fill({ Partitions: '1,000x' })
  await click('Preview')
  await expect('Fill in “Name”')
  await fill({ Name: 'wide' })
  await click('Preview')
  await expect('“Partitions” must be a whole number')
  await fill({ Partitions: '1,234' })
  await click('Preview')
  await expect('--partitions=1234')

  await open('/produce?topic=orders')
  await fill({ Value: 'x'.repeat(300_000) })
  await page.getByRole('button', { name: 'Produce' }).click()
  await expect('at most 256 KiB')
  assert.equal((await page.getByRole('textbox', { name: 'Value' }).first().inputValue()).length, 300_000)
  console.log('errors kept their forms')
}

async function finishSmallJobs ({ page, open, click, fill, expect, column }) {
  await open('/')
  await click('Defaults of all brokers')
  await click('Add a default')
  await click('Edit log.retention.ms')
  await fill({ Value: '30 days' })
  await click('Preview')
  await click('Change log.retention.ms')
  assert.match(ottla('config get --broker-defaults log.retention.ms'), /2592000000/)
  await open('/configure?type=topic&name=orders&key=retention.ms')
  await page.locator('form').getByText('all brokers: log.retention.ms').waitFor()

  ottla('quota set --user bob producer_byte_rate=1MiB')
  await open('/quotas')
  await click('Edit')
  assert.equal(await page.getByLabel('Limit').inputValue(), '1048576')
  await fill({ Limit: '10 MiB/s' })
  await click('Preview')
  await click('Set the quota')
  assert.match(ottla('quota list'), /10485760/)

  ottla('user set bob --password old --mechanism SCRAM-SHA-256')
  await open('/users')
  await click('Delete bob')
  await click('Delete the SCRAM-SHA-256 password of bob')
  await open('/users')
  assert.deepEqual(await column(2), ['SCRAM-SHA-512'])

  ottla('acl add --deny-principal User:bob --operation All --topic orders')
  ottla('acl add --allow-principal User:bob --operation Read --topic orders')
  const explain = '/access?principal=User:bob&operation=Read&resource=topic:orders'
  await open(explain)
  await click('Remove the denial…')
  await click('Remove ACLs of User:bob')
  await open(explain)
  await expect('allowed: by the ACL')
  await open(explain.replace('bob', 'admin'))
  await expect('is a super user')
  console.log('added a default, edited a quota, deleted one password and removed a denial')
}

export async function moves (browser) {
  const processes = OTTLA_PIDS.split(',').map(pair => pair.split('=').map(Number))
  const [first, second, third] = processes.map(([id]) => id)
  const { page, open, click, fill, expect, waitOn, shows, picture } = browser
  ottla('topic create big --partitions 2 --replication-factor 1')
  ottla(`partition move --topic big --broker-list ${second}`)
  // Each partition needs several fetches, so that a low throttle holds its move up.
  for (const partition of [0, 1]) ottla(`produce big --partition ${partition}`, `${'x'.repeat(10_000)}\n`.repeat(800))

  await open(`/drain?broker=${second}`)
  await fill({ Throttle: '1 KiB/s' })
  await click('Preview')
  await picture('drain')
  await click(/^Move all replicas/)
  await expect('Started, but not finished.')
  await expect(`Do not stop broker ${second} yet`)
  assert.match(ottla(`config get --broker ${second} cordoned.log.dirs`), /\*/)
  await click('Go to the progress')
  await expect('In progress: Move all replicas')
  await picture('moving')
  await click('Cancel the moves…')
  // A move that ends after the preview must not keep the others from being cancelled.
  ottla('partition move --cancel --topic big --partition 0')
  await click('Cancel the moves')
  await expect('Done.')
  await waitOn('/replication', () => shows('Not finished: Move all replicas'))
  assert.deepEqual(replicas('big'), [[second], [second]])
  assert.doesNotMatch(ottla('config list'), /throttled/)
  await open(`/configure?type=broker&name=${second}&key=cordoned.log.dirs&unset=on`)
  await click('Change cordoned.log.dirs')
  await expect('Done.')
  console.log('started and cancelled a drain')

  await open('/move?topic=big')
  await fill({ 'Only the partitions': '1', 'Spread over': String(first), Throttle: '1 KiB/s' })
  await click('Preview')
  await click('Move the replicas of big')
  await click('Go to the progress')
  await click('Change the throttle…')
  await fill({ Throttle: 'unlimited' })
  await click('Preview')
  await click('Change the throttle of the moves')
  await waitOn('/replication', async () => await shows(/Finished.*Move the replicas/) && !await shows('In progress'))
  assert.deepEqual(replicas('big'), [[second], [first]])
  assert.doesNotMatch(ottla('config list'), /throttled/)
  console.log('moved one partition, and changed its throttle')

  ottla('topic create safe --partitions 1 --replication-factor 3')
  await open('/move?topic=safe&replicas=1')
  await expect('fewer replicas remain')
  ottla('topic create skewed --partitions 6 --replication-factor 1')
  ottla(`partition move --topic skewed --broker-list ${first}`)
  await waitOn('/balance', () => shows('Partitions to change'))
  await fill({ Throttle: '0' })
  await click('Start balancing')
  await expect('no move would ever end')
  await fill({ Throttle: '100 MiB/s' })
  await click('Preview')
  await expect('--throttle=100 MiB/s')
  const planned = await page.locator('.tall tbody tr').evaluateAll(rows => rows.map(row => [...row.cells].map(cell => cell.innerText)))
  await click('Start balancing')
  await expect('Started, but not finished.')
  await waitOn('/balance', () => shows(/Finished.*Balance/))
  for (const [name, , to] of planned) {
    const [topic, partition] = name.split(/\s+/)
    assert.equal(replicas(topic)[partition].join(', '), to)
  }
  console.log('balanced as planned')

  // Neither the coordinator nor the source of the move may be on the broker that dies.
  ottla('topic create doomed --partitions 1 --replication-factor 1')
  ottla(`partition move --topic doomed --broker-list ${third}`)
  ottla(`partition move --topic big --broker-list ${first}`)
  await withProducer(producer => begin(producer, 'big', 'doomed'))
  ottla(`partition move --topic __transaction_state --broker-list ${first},${second}`)
  ottla(`partition move --topic big --broker-list ${third} --throttle 1KiB --no-wait`)
  process.kill(processes[2][1], 'SIGKILL')
  await waitOn('/balance', () => shows(`Broker ${third} is down`))
  await waitOn('/transactions', () => shows('Abort…'))
  await click('Abort…')
  await click('Abort the transaction and fence its producer')
  await expect('Started, but not finished.')
  await expect('checkout: being aborted')
  console.log('saw a dead broker hold up a move and an abort')
}
