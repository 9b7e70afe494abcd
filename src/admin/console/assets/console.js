// Keeps pages up to date, filters while the user types, follows a topic, and shows the values of charts.
// All markup comes from the server; pages work without this script.
'use strict'

const one = (selector, root = document) => root.querySelector(selector)
const pause = ms => new Promise(resolve => setTimeout(resolve, ms))
const MAX_TAIL_ROWS = 500
/** A page waits at most nine seconds for other nodes, so a longer wait means that this node does not respond. */
const OVERDUE_MS = 12_000

let updatedAt = new Date()

/** Says in the header, and on the Live tab, whether the page is up to date. */
function setCurrent (isCurrent) {
  if (isCurrent) updatedAt = new Date()
  one('#stale').hidden = isCurrent
  one('#stale').textContent = `not updating since ${updatedAt.toISOString().slice(11, 19)} UTC`
  if (!isCurrent) setPulse('bad', 'not updating')
}

function setPulse (tone, text) {
  const pulse = one('#pulse')
  if (pulse) Object.assign(pulse, { className: `badge ${tone}`, textContent: text })
}

/** Returns a page and whether its status is good, or nothing if the console does not respond with a page. */
async function load (address, options) {
  const overdue = setTimeout(() => setCurrent(false), OVERDUE_MS)
  try {
    const response = await fetch(address, { headers: { accept: 'text/html' }, signal: AbortSignal.timeout(60_000), ...options })
    // The session has ended. Loading the page again shows the login form.
    if (response.status === 401) location.replace(location.pathname + location.search)
    const page = new DOMParser().parseFromString(await response.text(), 'text/html')
    const isPage = one('#main', page) !== null
    setCurrent(isPage)
    if (isPage) return { page, ok: response.ok }
  } catch {
    setCurrent(false)
  } finally {
    clearTimeout(overdue)
  }
}

/** Waits while the tab is in the background. */
async function whileHidden () {
  while (document.hidden) await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }))
}

/** Returns what identifies a node among its siblings. A link never turns into another one under the user's focus. */
function identity (node) {
  if (!(node instanceof Element)) return node.nodeName
  const name = node.matches('tr, li, section, figure') ? one('a, strong, h2', node)?.textContent : ''
  return [node.nodeName, node.id, node.classList[0], node.getAttribute('href'), name].join(' ')
}

/** Makes `shown` equal to `fresh` by changing only what differs. The focus, a selection and scroll positions survive that. */
function patch (shown, fresh) {
  if (!(shown instanceof Element)) {
    if (shown.data !== fresh.data) shown.data = fresh.data
    return
  }
  for (const name of new Set([...shown.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name)
    // The user decides which details are open.
    if (name === 'open' || value === shown.getAttribute(name)) continue
    if (value === null) shown.removeAttribute(name)
    else shown.setAttribute(name, value)
  }
  const unmatched = new Map()
  for (const child of shown.childNodes) {
    const key = identity(child)
    if (!unmatched.has(key)) unmatched.set(key, [])
    unmatched.get(key).push(child)
  }
  const children = [...fresh.childNodes].map(child => {
    const match = unmatched.get(identity(child))?.shift()
    if (match) patch(match, child)
    return match ?? child
  })
  for (const child of [...unmatched.values()].flat()) child.remove()
  let next = shown.firstChild
  for (const child of children) {
    if (child === next) next = next.nextSibling
    else shown.insertBefore(child, next)
  }
}

async function refresh () {
  for (let seconds = one('main').dataset.refresh; seconds;) {
    await pause(seconds * 1000)
    await whileHidden()
    const query = location.search
    const loaded = await load(location.href)
    // Drop the page if the user has changed the filter meanwhile.
    if (!loaded || query !== location.search) continue
    const fresh = one('main', loaded.page)
    // Show an error such as "Not found" too, but keep asking, because the group or topic may come back.
    if (loaded.ok) seconds = fresh.dataset.refresh
    const focused = document.activeElement
    patch(one('main'), fresh)
    // A row loses the focus when it moves.
    if (focused !== document.activeElement) focused?.focus({ preventScroll: true })
    if (lastPointing) point(lastPointing)
  }
}

async function tail (card) {
  const button = one('#pause')
  let isPaused = false
  button.hidden = one('#pulse').hidden = false
  button.onclick = () => {
    isPaused = !isPaused
    button.textContent = isPaused ? 'Resume' : 'Pause'
    setPulse('plain', isPaused ? 'paused' : 'resuming')
  }
  for (let next = card.dataset.next; ;) {
    await pause(1000)
    await whileHidden()
    if (isPaused) continue
    const body = new URLSearchParams(next)
    body.set('open', [...card.querySelectorAll('[data-open]')].map(mark => mark.dataset.open).join('_'))
    const loaded = await load('/tail', { method: 'POST', body })
    if (!loaded || isPaused) continue
    const { page, ok } = loaded
    if (!ok) {
      // Say why, for example that the topic was deleted, and keep the rows.
      one('#missing').replaceChildren(...page.querySelectorAll('main .notice'))
      setPulse('bad', 'not updating')
      continue
    }
    next = one('#tail', page).dataset.next
    for (const part of ['#missing', '.heading']) patch(one(part), one(part, page))
    if (one('#missing .notice')) setPulse('warn', 'incomplete')
    else setPulse('good', 'live')
    if (one('#undecoded .notice', page)) patch(one('#undecoded'), one('#undecoded', page))
    for (const ended of one('#ended', page).children) {
      card.querySelector(`[data-open="${ended.dataset.record}"]`)?.replaceWith(...ended.childNodes)
    }
    addRows(page)
  }
}

/** Adds the new records of the Live tab, and marks the place if they do not continue the ones that are shown. */
function addRows (page) {
  const { dataset } = one('#tail', page)
  const rows = [...page.querySelectorAll('#rows tbody tr')]
  rows.forEach(row => row.classList.add('new'))
  const body = one('#rows tbody')
  if (!body) {
    if (rows.length > 0) one('#rows').replaceWith(one('#rows', page))
    return
  }
  const addGap = textContent => {
    const gap = body.insertRow(0)
    gap.className = 'gap'
    Object.assign(gap.insertCell(), { colSpan: 5, textContent })
  }
  if ('recreated' in dataset) {
    // The offsets of the old rows now belong to other records.
    body.querySelectorAll('a').forEach(link => link.removeAttribute('href'))
    body.querySelectorAll('[data-open]').forEach(mark => mark.removeAttribute('data-open'))
    addGap('The topic was deleted and created again. The records below are gone.')
  }
  if ('skipped' in dataset && !(rows.length === 0 && body.rows[0].className === 'gap')) {
    addGap('Records are left out here: there are too many to show.')
  }
  body.prepend(...rows)
  while (body.rows.length > MAX_TAIL_ROWS) body.deleteRow(-1)
}

let edits = 0
addEventListener('input', async ({ target }) => {
  if (!target.form?.matches('.filter')) return
  const edit = ++edits
  await pause(200)
  if (edit !== edits) return
  const address = `${location.pathname}?${new URLSearchParams(new FormData(target.form))}`
  const listing = (await load(address))?.page.querySelector('#listing')
  if (!listing || edit !== edits) return
  one('#listing').replaceWith(listing)
  history.replaceState(null, '', address)
})

let lastPointing

/** Shows the point at the pointer in the legend, or the latest point once the pointer has left. */
function point ({ target, type, clientX }) {
  lastPointing = { target, type, clientX }
  const svg = target.closest?.('.chart svg')
  if (!svg) return
  const [chart, box, isOver] = [svg.closest('.chart'), svg.getBoundingClientRect(), type !== 'pointerout']
  const wanted = isOver ? (clientX - box.left) / box.width * svg.viewBox.baseVal.width : svg.viewBox.baseVal.width
  const points = chart.dataset.points.split(';').map(text => text.split('|'))
  const [x, time, ...values] = points.reduce((a, b) => Math.abs(a[0] - wanted) < Math.abs(b[0] - wanted) ? a : b)
  chart.querySelectorAll('dd').forEach((value, line) => { value.textContent = values[line] })
  one('time', chart).textContent = isOver ? time : ''
  one('.cursor', svg).setAttribute('d', isOver ? `M${x} 0V100` : '')
}
addEventListener('pointermove', point)
addEventListener('pointerout', point)

addEventListener('click', ({ target }) => {
  const menu = one('.menu[open]')
  if (menu && !menu.contains(target)) menu.open = false
})

const current = one('nav [aria-current]')
if (current) one('nav').scrollLeft = current.offsetLeft - innerWidth / 3
if (one('#tail')) tail(one('#tail'))
refresh()

// The node reads no form above this size, and could not show it again. So say that here, and keep what was typed.
const MAX_FORM_BYTES = 256 * 1024
addEventListener('submit', event => {
  const form = event.target
  one('.too-large', form)?.remove()
  // A line break is sent as CR LF.
  const body = String(new URLSearchParams(new FormData(form))).replaceAll('%0A', '%0D%0A')
  if (body.length <= MAX_FORM_BYTES) return
  event.preventDefault()
  const textContent = 'Nothing was sent: a form takes at most 256 KiB. Use the command line for more, such as ottla produce.'
  form.append(Object.assign(document.createElement('div'), { className: 'notice bad too-large', role: 'alert', textContent }))
})
