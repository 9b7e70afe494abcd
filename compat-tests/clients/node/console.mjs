// Drives the console of a broker in Chromium, as a user would, and prints a line for each thing that it did.
//
// Arguments: the address of the console, `work`, `wide` or `frozen`, a page's time limit in ms, and a folder for screenshots or nothing.
// `compat/operations/console.rs` prepares the cluster:
// a topic `orders` with a million records, a hanging transaction on `payments`, a group `billing` that lost a member,
// a topic `skewed` on one broker, and the super user `admin`. `console-pages.mjs` has more parts.

import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import * as forms from './console-forms.mjs'
import * as pages from './console-pages.mjs'
import { modules, TIMEOUT } from './contract.mjs'

const { chromium } = createRequire(modules)('playwright-core')
const [, , address, part, limit, pictures] = process.argv

const DESKTOP = { width: 1280, height: 800 }
const PHONE = { width: 390, height: 760 }

const executablePath = process.env.PATH.split(':').map(folder => `${folder}/chromium`).find(existsSync)
const browser = await chromium.launch({
  executablePath,
  args: ['--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']
})
const context = await browser.newContext({ viewport: DESKTOP })
const page = await context.newPage()
page.setDefaultTimeout(TIMEOUT)
const errors = []
page.on('pageerror', error => errors.push(error.message))
// The tasks check the status of pages themselves.
page.on('console', message => message.type() === 'error' && !/status of 4/.test(message.text()) && errors.push(message.text()))
context.on('request', request => request.url().startsWith(address) || errors.push(`a request to ${request.url()}`))

async function open (path, status = 200) {
  const response = await page.goto(`${address}${path}`)
  if (response.status() !== status) throw new Error(`${path}: ${response.status()} ${await page.innerText('main')}`)
}

async function expect (text) {
  await page.getByText(text).first().waitFor().catch(async () => {
    throw new Error(`${page.url()} lacks ${text}:\n${await page.innerText('main')}`)
  })
}

/** Clicks and returns the milliseconds until the next page is there. */
async function click (name) {
  const start = performance.now()
  await Promise.all([
    page.waitForEvent('domcontentloaded'),
    page.getByRole('link', { name, exact: true }).or(page.getByRole('button', { name, exact: true })).first().click()
  ])
  return Math.round(performance.now() - start)
}

/** Checks that the page fits on a phone. Takes screenshots on request, the phone's in dark mode. */
async function picture (name) {
  if (pictures) await page.screenshot({ path: `${pictures}/${name}.png` })
  await page.setViewportSize(PHONE)
  await page.emulateMedia({ colorScheme: 'dark' })
  if (pictures) await page.screenshot({ path: `${pictures}/${name}-phone.png` })
  const width = await page.evaluate(() => document.documentElement.scrollWidth)
  if (width > PHONE.width) throw new Error(`${page.url()} is ${width} pixels wide on a phone`)
  await page.setViewportSize(DESKTOP)
  await page.emulateMedia({ colorScheme: 'light' })
}

async function fill (fields) {
  for (const [label, value] of Object.entries(fields)) await page.getByRole('textbox', { name: label }).first().fill(value)
}

async function manage (name) {
  await page.getByText('Manage', { exact: true }).click()
  await click(name)
}

/** Confirms a preview. */
async function confirm (name) {
  await expect('What would happen')
  await click(name)
  await expect('Done.')
}

/** Opens a page until `isReached` returns true. */
async function waitOn (path, isReached) {
  for (const start = performance.now(); ;) {
    await open(path)
    if (await isReached()) return
    if (performance.now() - start > TIMEOUT) throw new Error(`${path} stays as it is:\n${await page.innerText('main')}`)
    await page.waitForTimeout(200)
  }
}

const shows = async text => await page.locator('main').getByText(text).count() > 0
const column = number => page.locator(`tbody td:nth-child(${number})`).allInnerTexts()

function check (condition, message) {
  if (!condition) throw new Error(`${page.url()}: ${message}`)
}

async function logIn (user) {
  await open('/topics', 401)
  await page.getByLabel('User').fill(user)
  await page.getByLabel('Password').fill('secret')
  await click('Log in')
  check(page.url().endsWith('/topics'), 'the login does not lead to the page that was asked for')
  await page.locator('header').getByText(user).waitFor()
}

async function pageBothWays () {
  await open('/records?topic=orders')
  const newest = await column(4)
  await click('Older →')
  const older = await column(4)
  check(older.length === 50 && !older.some(key => newest.includes(key)), 'the older page repeats records')
  await click('← Newer')
  check(String((await column(4)).sort()) === String(newest.sort()), 'the newer page is not the first one')
  console.log('paged in both directions')
}

async function sortAndFilter () {
  await open('/topics')
  await click(/^Records/)
  check((await column(1))[0] === 'orders', 'the topic with the most records is not the first')
  await picture('topics')
  await page.getByLabel('Filter').fill('PAY')
  await page.waitForURL(/name=PAY/)
  check(String(await column(1)) === 'payments', 'the filter leaves other topics')
  console.log('sorted and filtered the topics')
}

async function manageATopic () {
  await open('/topics')
  await click('Create a topic')
  await fill({ Name: 'audit', Partitions: '2' })
  await click('Preview')
  await picture('create')
  await confirm('Create the topic')
  await click('Go to audit')
  await manage('Add partitions…')
  await fill({ 'New number': '3' })
  await click('Preview')
  await confirm('Add partitions to audit')

  await click('Go to audit')
  await click('Configuration')
  await picture('configs')
  await click('Edit retention.ms')
  await fill({ Value: '12h' })
  await click('Preview')
  await page.getByRole('row', { name: /7 days.*12 h/ }).waitFor()
  await picture('configure')
  await confirm('Change retention.ms')

  const tail = await context.newPage()
  await tail.goto(`${address}/tail?topic=audit`)
  await open('/topic?name=audit')
  await click('Produce a record')
  for (const value of ['<b>first</b>', '{"second":2}']) {
    await fill({ Key: 'key', Value: value })
    await click('Produce')
    await tail.getByText(value).waitFor({ timeout: TIMEOUT })
  }
  check(await tail.locator('tbody tr').count() === 2, 'the tail repeats records')
  await tail.close()
  await picture('produce')

  await click(/^audit, partition/)
  await click('Send again…')
  await picture('resend')
  await click('Send')
  await expect('Written to')
  await open('/records?topic=audit')
  await fill({ Field: 'second=2' })
  await click('Export…')
  await expect(/^2 records/)
  await picture('export')
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download' }).click()])
  check(file.suggestedFilename() === 'audit.jsonl', `the export is named ${file.suggestedFilename()}`)

  await open('/topic?name=audit')
  await manage('Empty the topic…')
  await confirm('Empty the topic audit')
  await open('/records?topic=audit')
  await expect('No records found.')
  await manage('Delete the topic…')
  await confirm('Delete the topic audit')
  await open('/topic?name=audit', 404)
  console.log('created, extended, configured, wrote to, followed, emptied and deleted a topic')
}

async function addAConsumer () {
  await open('/users')
  await click('Add a user')
  await fill({ User: 'carol' })
  await page.getByLabel('Password').fill('secret')
  await click('Preview')
  check(!page.url().includes('secret'), 'the password is in the address')
  await confirm('Save the user')
  for (const resource of ['topic:orders', 'group:billing']) {
    await open('/access')
    await click('Add an ACL')
    await fill({ Principal: 'User:carol', Resource: resource })
    await click('Preview')
    await confirm('Add the ACL')
  }
  await open('/quotas')
  await click('Set a quota')
  await fill({ User: 'carol', Limit: '10MiB' })
  await click('Preview')
  await confirm('Set the quota')
  await click('Go to Quotas')
  await expect('10 MiB/s')
  await picture('quotas')
  await click('Audit')
  await expect('AlterClientQuotas')
  await picture('audit')
  await click('Rules')
  await picture('rules')
  console.log('added a user with ACLs and a quota')
}

async function workAsTheConsumer () {
  await click('Log out')
  await logIn('carol')
  check(String(await column(1)) === 'orders', 'other topics are listed')
  await click('Overview')
  await expect('Your topics are available')
  await picture('consumer')
  await click('orders')
  check(!await shows('Produce a record') && !await shows('Manage'), 'changes are offered that the ACLs deny')
  await click('Live')
  await expect(/^order-\d+$/)
  await pageBothWays()
  await resetTheGroup()
  for (const path of ['/transactions', '/replication']) await open(path)
  for (const path of ['/users', '/topic?name=payments']) await open(path, 403)
  await click('Log out')
  await logIn('admin')
  console.log('read and reset as a consumer')
}

async function removeTheConsumer () {
  await open('/quotas')
  await click('Remove…')
  await confirm('Remove the quota')
  await open('/users')
  await click('Delete carol')
  await confirm('Delete the user carol')
  await open('/group?name=billing')
  await click('Delete the group…')
  await confirm('Delete the group billing')
  await open('/group?name=billing', 404)
  console.log('removed the quota, the user and the group')
}

async function balance () {
  await waitOn('/balance', () => shows('Partitions to change'))
  await picture('balance')
  await click('Start balancing')
  await waitOn('/balance', () => shows('No move would spread replicas, leaders or disk use better'))
  console.log('balanced the cluster')
}

/** The record search has read from all brokers, so the next samples have traffic, and lag on the group's page. */
async function seeCharts () {
  await waitOn('/group?name=billing', () => shows('Progress'))
  await open('/topic?name=orders')
  await expect('Throughput')
  await open('/')
  check(!await shows('do not report'), 'the charts lack a broker')
  const chart = page.locator('.chart', { hasText: 'Disk' })
  await chart.locator('svg').hover({ position: { x: 1, y: 50 } })
  await chart.getByText(/^\d\d:\d\d:\d\d$/).waitFor()
  await picture('overview')
  console.log('saw the charts')
}

/** Asks for all pages at once while a broker is frozen. Each must come, and those that need the broker must say so. */
async function openPagesOfATroubledCluster () {
  const incomplete = ['/', '/topics', '/topic?name=orders', '/records?topic=orders', '/tail?topic=orders', '/groups',
    '/group?name=billing', '/transactions']
  const start = performance.now()
  await Promise.all([...incomplete, '/replication', '/changes', '/controllers', '/clients', '/balance'].map(async path => {
    const response = await context.request.get(`${address}${path}`, { timeout: 3 * Number(limit) })
    const text = await response.text()
    if (response.status() !== 200) throw new Error(`${path}: ${response.status()} ${text}`)
    if (incomplete.includes(path) && !/notice (warn|bad)/.test(text)) throw new Error(`${path} does not say what it lacks: ${text}`)
  }))
  console.log(`all pages came within ${Math.round(performance.now() - start)} ms`)
}

async function findRecord () {
  await open('/topic?name=orders')
  await picture('topic')
  await click('Records')
  await page.getByLabel('Key', { exact: true }).fill('order-345678')
  const time = await click('Search')
  // On a slow machine, the search stops at its time limit and is continued.
  while (!await shows('{"order":345678}') && await shows('at its time limit')) await click('Older →')
  await expect('{"order":345678}')
  await picture('records')
  console.log(`found a record among a million in ${time} ms`)
  // On an idle machine about half a second.
  if (time >= Number(limit)) throw new Error(`the search took ${time} ms`)
}

async function seeWhyTheGroupRebalanced () {
  await open('/groups')
  await click('billing')
  await expect(/sent no heartbeat within its session timeout/)
  await picture('group')
  console.log('saw why the group rebalanced')
}

async function resetTheGroup () {
  await open('/group?name=billing')
  await click(/^Reset the offsets/)
  await page.getByLabel('Move to').selectOption('earliest')
  await click('Preview')
  await expect('New offset')
  await picture('seek')
  await click(/^Reset the offsets/)
  await expect('Done.')
  console.log('reset the group')
}

async function abortTheTransaction () {
  await open('/transactions')
  await expect('hanging')
  await picture('transactions')
  await click(/^Abort/)
  await click(/^Abort/)
  await expect('Done.')
  await open('/transactions')
  await expect('No open transaction')
  console.log('aborted the hanging transaction')
}

async function moveReplicas () {
  await open('/topic?name=orders')
  await manage(/^Move the replicas/)
  await page.getByLabel('Replicas of each partition').fill('3')
  await click('Preview')
  await click(/^Move the replicas/)
  await expect('Started, but not finished.')
  await open('/replication')
  await picture('replication')
  await waitOn('/topic?name=orders', async () => {
    const rows = page.locator('#listing tbody tr')
    return await rows.locator('.nodes span').count() === 9 && await rows.getByText('in sync').count() === 3
  })
  console.log('moved replicas')
}

/** Opens all pages while the cluster has 10,000 partitions and 2,000 groups, and prints the median of five times. */
async function openWidePages () {
  const paths = ['/', '/topics', '/topic?name=wide-0', '/records?topic=orders', '/groups', '/group?name=group-7',
    '/replication', '/changes', '/controllers', '/transactions', '/clients', '/configs?type=topic&name=wide-0&all=1']
  const samples = Object.fromEntries(paths.map(path => [path, []]))
  for (const path of Array(5).fill(paths).flat()) {
    const start = performance.now()
    await open(path)
    samples[path].push(Math.round(performance.now() - start))
  }
  const times = Object.fromEntries(paths.map(path => [path, samples[path].sort((a, b) => a - b)[2]]))
  await open('/topic?name=wide-0')
  await expect('The 20 groups with the highest lag')
  const [path, time] = Object.entries(times).reduce((a, b) => a[1] > b[1] ? a : b)
  console.log(`with 10,000 partitions and 2,000 groups the slowest page, ${path}, took ${time} ms: ${JSON.stringify(times)}`)
  // On an idle machine none takes 200 ms.
  if (time >= Number(limit)) throw new Error(`${path} took ${time} ms`)
}

try {
  const user = process.env.OTTLA_USER ?? 'admin'
  if (user) await logIn(user)
  if (part in pages) {
    const expectFailedRequests = () => page.removeAllListeners('console')
    await pages[part]({ page, context, open, expect, click, fill, shows, column, waitOn, logIn, picture, expectFailedRequests })
  } else if (part === 'wide') {
    await openWidePages()
  } else if (part === 'frozen') {
    await openPagesOfATroubledCluster()
  } else if (part in forms) {
    await forms[part]({ page, context, open, expect, click, fill, shows, column, waitOn, picture })
  } else {
    await findRecord()
    await sortAndFilter()
    await seeWhyTheGroupRebalanced()
    await abortTheTransaction()
    await manageATopic()
    await addAConsumer()
    await workAsTheConsumer()
    await moveReplicas()
    await balance()
    await seeCharts()
    await removeTheConsumer()
  }
  if (errors.length > 0) throw new Error(`Chromium reports: ${errors.join('; ')}`)
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
}
await browser.close()
