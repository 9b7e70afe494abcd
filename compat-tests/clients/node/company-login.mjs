// A person signs in through the login proxy, creates a topic of the team, and is removed from its group.
//
// Arguments: the URLs of the proxy and of Keycloak, and a folder for screenshots or nothing.

import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { modules, TIMEOUT } from './contract.mjs'

const { chromium } = createRequire(modules)('playwright-core')
const [, , proxy, keycloak, pictures] = process.argv

const executablePath = process.env.PATH.split(':').map(folder => `${folder}/chromium`).find(existsSync)
const browser = await chromium.launch({ executablePath, args: ['--disable-background-networking'] })
const page = await browser.newPage()
page.setDefaultTimeout(TIMEOUT)

await page.goto(`${proxy}/topics`)
await page.fill('#username', 'dev')
await page.fill('#password', 'secret')
await page.click('#kc-login')
await page.getByRole('link', { name: 'pay-in' }).waitFor()
assert.match(await page.innerText('body'), /sso-dev/)
assert.doesNotMatch(await page.content(), /hr-salaries|\.eyJ/)
if (pictures) await page.screenshot({ path: `${pictures}/company-login.png` })

await page.goto(`${proxy}/create-topic`)
await page.getByRole('textbox', { name: 'Name' }).first().fill('pay-out')
for (const name of ['Preview', 'Create the topic']) await page.getByRole('button', { name, exact: true }).click()
await page.getByText('Done.').waitFor()

const form = { grant_type: 'client_credentials', client_id: 'billing', client_secret: 'secret' }
const login = await page.request.post(`${keycloak}/realms/company/protocol/openid-connect/token`, { form })
const headers = { authorization: `Bearer ${(await login.json()).access_token}` }
const removal = await page.request.delete(`${keycloak}/admin/realms/company/users/dev/groups/payments`, { headers })
assert.equal(removal.status(), 204)

// The proxy gets a new token every second.
const deadline = Date.now() + TIMEOUT
do {
  assert(Date.now() < deadline, 'the rights outlast the membership')
  assert.equal((await page.goto(`${proxy}/topics`)).status(), 200)
} while ((await page.content()).includes('pay-in'))
assert.match(await page.innerText('body'), /sso-dev/)
await browser.close()
