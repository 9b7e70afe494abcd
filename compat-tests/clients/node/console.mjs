// Drives the console of a broker in Chromium, as a user would, and prints a line for each thing that it did.
//
// Arguments: the address of the console, `work` or `wide`, a page's time limit in ms, and a folder for screenshots or nothing.
// `compat/console.rs` prepares the cluster:
// a topic `orders` with a million records, a hanging transaction on `payments`, and a group `billing` that lost a member.

import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { modules, TIMEOUT } from './contract.mjs'

const { chromium } = createRequire(modules)('playwright-core')
const [, , address, part, limit, pictures] = process.argv

const DESKTOP = { width: 1100, height: 760 }
const PHONE = { width: 390, height: 760 }

const executablePath = process.env.PATH.split(':').map(folder => `${folder}/chromium`).find(existsSync)
const browser = await chromium.launch({ executablePath })
const context = await browser.newContext({ viewport: DESKTOP })
const page = await context.newPage()
page.setDefaultTimeout(TIMEOUT)
const errors = []
page.on('pageerror', error => errors.push(error.message))
page.on('console', message => message.type() === 'error' && errors.push(message.text()))

async function open (path) {
  const response = await page.goto(`${address}${path}`)
  if (response.status() !== 200) throw new Error(`${path}: ${response.status()} ${await page.innerText('main')}`)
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
    page.getByRole('link', { name }).or(page.getByRole('button', { name })).first().click()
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

async function findRecord () {
  await open('/topic?name=orders')
  await picture('topic')
  await click('Records')
  await page.getByLabel('Key').fill('order-345678')
  const time = await click('Search')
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
  await click('Show what would happen')
  await expect('NEW OFFSET')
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
  await click(/^Move the replicas/)
  await page.getByLabel('Replicas of each partition').fill('3')
  await click('Show what would happen')
  await click(/^Move the replicas/)
  await expect('Done.')
  await open('/replication')
  await picture('replication')
  const start = performance.now()
  for (let moves = 0; ; moves++) {
    await open('/topic?name=orders')
    const rows = await page.locator('table').first().locator('tbody tr').allInnerTexts()
    if (rows.every(row => /\d, \d, \d/.test(row) && /\ball\b/.test(row))) break
    if (performance.now() - start > TIMEOUT) throw new Error(`the replicas do not move: ${rows}`)
  }
  console.log('moved replicas')
}

/** Opens all pages while the cluster has 10,000 partitions and 2,000 groups, and prints the median of five times. */
async function openWidePages () {
  const paths = ['/', '/topics', '/topic?name=wide-0', '/records?topic=orders', '/groups', '/group?name=billing',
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
  if (part === 'wide') {
    await openWidePages()
  } else {
    await findRecord()
    await seeWhyTheGroupRebalanced()
    await resetTheGroup()
    await abortTheTransaction()
    await moveReplicas()
    await open('/')
    await picture('overview')
  }
  if (errors.length > 0) throw new Error(`Chromium reports: ${errors.join('; ')}`)
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
}
await browser.close()
