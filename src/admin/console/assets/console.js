// Keeps pages up to date, filters while the user types, follows a topic, and shows the values of charts.
// All markup comes from the server; pages work without this script.
'use strict'

const one = (selector, root = document) => root.querySelector(selector)
const pause = ms => new Promise(resolve => setTimeout(resolve, ms))
const MAX_TAIL_ROWS = 500

/** Returns a page as a document, or nothing if it is not available. The header says so meanwhile. */
async function load (address, options) {
  const text = await fetch(address, { headers: { accept: 'text/html' }, signal: AbortSignal.timeout(60_000), ...options })
    .then(response => response.ok ? response.text() : null).catch(() => null)
  one('#stale').hidden = text !== null
  return text === null ? null : new DOMParser().parseFromString(text, 'text/html')
}

function isInUse () {
  return one('main details[open], main input:focus, main :focus-visible, .plot:hover') || !getSelection().isCollapsed
}

async function refresh () {
  for (let seconds; (seconds = one('main').dataset.refresh);) {
    await pause(seconds * 1000)
    if (document.hidden || isInUse()) continue
    const page = await load(location.href)
    if (page && !isInUse()) one('main').replaceWith(one('main', page))
  }
}

async function tail (card) {
  const [button, pulse] = [one('#pause'), one('#pulse')]
  button.hidden = pulse.hidden = false
  button.onclick = () => {
    pulse.hidden = !pulse.hidden
    button.textContent = pulse.hidden ? 'Resume' : 'Pause'
  }
  for (let next = card.dataset.next; ;) {
    await pause(1000)
    if (document.hidden || pulse.hidden) continue
    const page = await load('/tail', { method: 'POST', body: new URLSearchParams(next) })
    if (!page || pulse.hidden) continue
    const { dataset } = one('#tail', page)
    next = dataset.next
    one('#missing').replaceWith(one('#missing', page))
    if (one('#undecoded .notice', page)) one('#undecoded').replaceWith(one('#undecoded', page))
    const [rows, body] = [[...page.querySelectorAll('#rows tbody tr')], one('#rows tbody')]
    rows.forEach(row => row.classList.add('new'))
    if (!body) {
      one('#rows').replaceWith(one('#rows', page))
      continue
    }
    if ('skipped' in dataset && !(rows.length === 0 && body.rows[0].className === 'gap')) {
      const gap = body.insertRow(0)
      gap.className = 'gap'
      Object.assign(gap.insertCell(), { colSpan: 5, textContent: 'Records are left out here: there are too many to show.' })
    }
    body.prepend(...rows)
    while (body.rows.length > MAX_TAIL_ROWS) body.deleteRow(-1)
  }
}

let edits = 0
addEventListener('input', async ({ target }) => {
  if (!target.form?.matches('.filter')) return
  const edit = ++edits
  await pause(200)
  if (edit !== edits) return
  const address = `${location.pathname}?${new URLSearchParams(new FormData(target.form))}`
  const listing = (await load(address))?.querySelector('#listing')
  if (!listing || edit !== edits) return
  one('#listing').replaceWith(listing)
  history.replaceState(null, '', address)
})

/** Shows the point at the pointer in the legend, or the latest point once the pointer has left. */
function point ({ target, type, clientX }) {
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
