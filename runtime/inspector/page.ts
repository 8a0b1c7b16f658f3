/** The pages of the inspector's server. They load nothing from other servers, except Stately's inspector in its frame. */
import { createHash } from 'node:crypto'

/** The page's style sheet, light and dark. */
const style = `
:root { color-scheme: light dark;
  --paper: light-dark(#f7f7f5, #16181c); --card: light-dark(#fff, #1e2126); --line: light-dark(#d9d9d4, #353a42);
  --ink: light-dark(#22252a, #e4e6ea); --soft: light-dark(#6b7078, #9298a3); --here: light-dark(#1668d6, #5aa2ff);
  --here-back: light-dark(#e4efff, #1b3050); --been: light-dark(#eef4ec, #1f2a22); --been-line: light-dark(#a9c8a0, #46654a);
  --good: light-dark(#23803c, #6ccb84); --bad: light-dark(#c0322b, #ff8078) }
* { box-sizing: border-box }
body { margin: 0; height: 100vh; display: grid; grid-template: auto 1fr / 15rem 1fr 25rem; background: var(--paper);
  color: var(--ink); font: 13px/1.45 system-ui, sans-serif }
header { grid-column: 1 / -1; display: flex; gap: .8rem; align-items: baseline; padding: .55rem 1rem;
  border-bottom: 1px solid var(--line); background: var(--card) }
header b { font-size: 1.05rem } header .state { margin-left: auto; color: var(--soft) } header a { color: var(--here) }
nav, main, aside { overflow: auto; padding: .8rem; min-height: 0 }
nav { border-right: 1px solid var(--line) } aside { border-left: 1px solid var(--line); display: flex; flex-direction: column;
  gap: .6rem; overflow: hidden }
h2 { font-size: .72rem; text-transform: uppercase; letter-spacing: .06em; color: var(--soft); margin: 0 }
nav button { display: block; width: 100%; text-align: left; border: 0; border-radius: 6px; padding: .25rem .5rem;
  background: none; color: inherit; font: inherit; cursor: pointer; overflow: hidden; text-overflow: ellipsis; white-space: nowrap }
nav button:hover { background: var(--card) } nav button.chosen { background: var(--here-back) }
nav button small { display: block; color: var(--soft); overflow: hidden; text-overflow: ellipsis }
.dot { display: inline-block; width: .55rem; height: .55rem; border-radius: 50%; margin-right: .4rem; background: var(--soft) }
.dot.active { background: var(--here) } .dot.done { background: var(--good) } .dot.error, .dot.stopped { background: var(--bad) }
.box { border: 1px solid var(--line); border-radius: 8px; background: var(--card); padding: .35rem .5rem; min-width: 8.5rem }
.box.been { border-color: var(--been-line); background: var(--been) }
.box.here { border-color: var(--here) }
.box.here.leaf { background: var(--here-back); box-shadow: 0 0 0 1px var(--here) }
.box.final { border-style: double; border-width: 3px } .box.history { border-radius: 999px }
.box > .name { font-weight: 600; display: flex; gap: .4rem; align-items: baseline; flex-wrap: wrap }
.tag, .kind { font-weight: 400; font-size: .7rem; color: var(--soft) } .tag { border: 1px solid var(--line); border-radius: 99px; padding: 0 .4rem }
.inner { display: flex; flex-wrap: wrap; gap: .5rem; margin-top: .4rem; align-items: flex-start }
.parallel > .inner > .box { border-style: dashed; flex: 1 1 auto }
.parallel > .inner { flex-direction: column; align-items: stretch }
.does { margin: .1rem 0 0; padding: 0; list-style: none; font-size: .74rem; color: var(--soft); max-width: 21rem }
.does i { font-style: normal; color: var(--ink) } .does .guard { color: var(--soft) }
pre { margin: 0; padding: .5rem; background: var(--card); border: 1px solid var(--line); border-radius: 6px; overflow: auto;
  font: 11.5px/1.45 ui-monospace, monospace; white-space: pre-wrap; overflow-wrap: anywhere }
#context { flex: 0 1 38% } #log { flex: 1 1 55%; overflow: auto; border: 1px solid var(--line); border-radius: 6px; background: var(--card) }
#log details { border-bottom: 1px solid var(--line); padding: .2rem .5rem } #log details.past { opacity: .72 }
#log summary { cursor: pointer; list-style: none; display: grid; grid-template-columns: auto 1fr auto; gap: 0 .5rem; overflow-wrap: anywhere }
#log time, #log .from { color: var(--soft); font-size: .74rem } #log .from { grid-column: 2 / -1 }
#log b { font-weight: 600 } #log .seq { color: var(--soft) } .bad { color: var(--bad) }
.empty { color: var(--soft); padding: 2rem; text-align: center }
`

/**
 * The page's script: draws what the inspector's WebSocket sends. Text from actors is always inserted as text, never as
 * markup.
 */
const script = String.raw`
'use strict'
const ROWS_MAX = 500
const actors = new Map()
const at = id => document.getElementById(id)
let chosen = decodeURIComponent(location.hash.slice(1))
let drawing = false
let scrolledTo = ''

function element(tag, className, ...children) {
  const made = document.createElement(tag)
  if (className) made.className = className
  made.append(...children)
  return made
}

function listOf(value) {
  return value === undefined || value === null ? [] : Array.isArray(value) ? value : [value]
}

/** All states in a value, as paths. */
function pathsOf(value, above = '') {
  if (typeof value === 'string') return [above + value]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([key, below]) => [above + key, ...pathsOf(below, above + key + '.')])
}

/** The innermost states of a value, each with its parent. */
function shortValue(value) {
  const paths = pathsOf(value)
  const ends = paths.filter(path => !paths.some(other => other.startsWith(path + '.')))
  return ends.map(path => path.split('.').slice(-2).join('.')).join(' · ')
}

/** A short title for an event; XState's own types are long. */
function titleOf({ type }) {
  const known = [[/^xstate\.done\.actor\./, 'done'], [/^xstate\.error\.actor\./, 'failed'], [/^xstate\.after\./, 'timer'],
    [/^xstate\.init$/, 'started'], [/^xstate\.stop$/, 'stopped'], [/^\$attempt$/, 'attempt'], [/^\$missed$/, 'messages dropped'],
    [/^\$elsewhere$/, 'moved to another member']]
  return known.find(([pattern]) => pattern.test(type))?.[1] ?? type
}

function actorOf(id, rootId) {
  let actor = actors.get(id)
  if (!actor) {
    actor = { id, rootId, name: id, been: new Set(), rows: [], snapshot: {}, seen: 0 }
    actors.set(id, actor)
  }
  return actor
}

function receive(message) {
  const { type, sessionId, rootId } = message
  if (typeof type !== 'string' || !type.startsWith('@xstate.')) return
  const actor = actorOf(sessionId, rootId)
  if (type === '@xstate.actor') {
    Object.assign(actor, { name: message.name ?? sessionId, parentId: message.parentId, rootId: rootId ?? sessionId })
    actor.kind = message.perdure?.kind ?? 'actor'
    if (message.definition !== actor.definitionText) {
      actor.definitionText = message.definition
      actor.definition = message.definition ? JSON.parse(message.definition) : undefined
    }
    if (message.perdure?.missed) note(actor, { type: '$missed', messages: message.perdure.missed }, message)
  }
  if (type === '@xstate.event') note(actor, message.event, message)
  if (type === '@xstate.snapshot') {
    const rows = family(actor).rows
    const row = rows.findLast(one => one.session === sessionId)
    if (message.event?.type === '$attempt') note(actor, message.event, message)
    else if (row && row.seq === message.perdure?.seq) row.value = shortValue(message.snapshot.value)
  }
  if (message.snapshot) {
    actor.snapshot = message.snapshot
    actor.isElsewhere = message.event?.type === '$elsewhere'
    for (const path of pathsOf(message.snapshot.value)) actor.been.add(path)
  }
  if (!actors.has(chosen) || !chosen) choose(actor.rootId ?? sessionId)
  drawSoon()
}

/** Events of an actor and its descendants are shown in one list. */
function family(actor) {
  return actors.get(actor.rootId) ?? actor
}

function note(actor, event, message) {
  const { rows } = family(actor)
  const { seq, past, outcome, error } = message.perdure ?? {}
  rows.push({ session: actor.id, event, seq, past, outcome, error, source: message.sourceId, at: Number(message.createdAt) })
  if (rows.length > ROWS_MAX) rows.shift()
}

function choose(id) {
  chosen = id
  history.replaceState(null, '', '#' + encodeURIComponent(id))
  drawSoon()
}

function drawSoon() {
  if (drawing) return
  drawing = true
  requestAnimationFrame(() => {
    drawing = false
    draw()
  })
}

function draw() {
  drawActors()
  const actor = actors.get(chosen)
  if (!actor) return
  const { status, value, context, output, error } = actor.snapshot
  const shown = { status, output, error, context }
  at('context').textContent = JSON.stringify(shown, null, 2)
  const states = actor.definition?.states
  at('chart').replaceChildren(
    states ? drawState(actor, actor.definition, actor.name, '', new Set(pathsOf(value)))
      : element('p', 'empty', actor.kind === 'activity' ? 'An activity has no states.' : 'This actor has no states.'),
  )
  drawLog(actor)
  const selection = chosen + JSON.stringify(value)
  if (selection !== scrolledTo) at('chart').querySelector('.here.leaf')?.scrollIntoView({ block: 'nearest' })
  scrolledTo = selection
}

function drawActors() {
  const list = at('actors')
  const rows = []
  const add = (actor, depth) => {
    const button = element('button', actor.id === chosen ? 'chosen' : '',
      element('span', 'dot ' + (actor.isElsewhere ? '' : actor.snapshot.status ?? '')), depth ? actor.name.split('/').at(-1) : actor.name)
    const state = shortValue(actor.snapshot.value)
    if (state) button.append(element('small', '', state))
    button.style.paddingLeft = 0.5 + depth * 0.9 + 'rem'
    button.title = actor.id
    button.onclick = () => choose(actor.id)
    rows.push(button)
    const below = [...actors.values()].filter(one => one.parentId === actor.id)
    // Of ended invocations only the newest are shown.
    const over = below.filter(one => one.kind === 'activity' && one.snapshot.status !== 'active')
    for (const one of below) if (!over.includes(one) || over.indexOf(one) >= over.length - 6) add(one, depth + 1)
  }
  for (const actor of actors.values()) if (!actors.has(actor.parentId)) add(actor, 0)
  list.replaceChildren(...(rows.length ? rows : [element('p', 'empty', 'No actor to show yet.')]))
}

function drawState(actor, config, key, path, here) {
  const children = Object.entries(config.states ?? {})
  const kind = config.type ?? (children.length ? 'compound' : 'atomic')
  const isRoot = path === ''
  const classes = ['box', kind, children.length ? '' : 'leaf']
  if (here.has(path) || (isRoot && actor.snapshot.status === 'active')) classes.push('here')
  else if (actor.been.has(path)) classes.push('been')
  const name = element('div', 'name', key)
  if (kind === 'parallel' || kind === 'history') name.append(element('span', 'kind', kind))
  for (const tag of listOf(config.tags)) name.append(element('span', 'tag', tag))
  const box = element('div', classes.join(' '), name)
  const does = behaviorOf(config)
  if (does.length) box.append(element('ul', 'does', ...does))
  if (children.length)
    box.append(element('div', 'inner', ...children.map(([child, below]) =>
      drawState(actor, below, child, isRoot ? child : path + '.' + child, here))))
  return box
}

/** What a state reacts to and runs, one line each. */
function behaviorOf(config) {
  const lines = []
  const stays = []
  const add = (trigger, given) => {
    for (const one of listOf(given)) {
      const transition = typeof one === 'string' ? { target: one } : one
      const targets = listOf(transition.target)
      if (!targets.length) {
        if (!stays.includes(trigger)) stays.push(trigger)
        continue
      }
      const guard = typeof transition.guard === 'object' ? transition.guard.type : transition.guard
      const line = element('li', '', trigger ? trigger + ' ' : '')
      if (guard) line.append(element('span', 'guard', '[' + guard + '] '))
      line.append('→ ', element('i', '', targets.map(target => target.split('.').at(-1).replace('#', '')).join(', ')))
      lines.push(line)
    }
  }
  for (const invoke of listOf(config.invoke)) {
    lines.push(element('li', '', 'runs ', element('i', '', invoke.src)))
    add('done', invoke.onDone)
    add('fails', invoke.onError)
  }
  add('', config.always)
  for (const [event, given] of Object.entries(config.on ?? {})) add(event, given)
  for (const [delay, given] of Object.entries(config.after ?? {})) add('after ' + (Number(delay) >= 0 ? delay + ' ms' : delay), given)
  add('all done', config.onDone)
  if (stays.length) lines.push(element('li', '', 'handles ', element('i', '', stays.filter(Boolean).join(', '))))
  return lines
}

function drawLog(actor) {
  const log = at('log')
  const { rows } = family(actor)
  const mine = actor === family(actor) ? rows : rows.filter(row => row.session === actor.id || row.source === actor.id)
  const isAtEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 40
  const open = new Set([...log.querySelectorAll('details[open]')].map(one => one.dataset.key))
  log.replaceChildren(...mine.map(row => {
    const key = row.session + row.seq + row.event.type
    const summary = element('summary', '',
      element('time', '', new Date(row.at).toISOString().slice(11, 19)), element('b', row.outcome === 'failed' ? 'bad' : '', titleOf(row.event)),
      element('span', 'seq', row.seq === undefined ? '' : '#' + row.seq))
    const parts = [row.source && row.source !== row.session ? 'from ' + nameOf(row.source) : '',
      row.session === actor.id ? '' : 'to ' + nameOf(row.session), row.value ? '→ ' + row.value : '',
      row.outcome === 'unhandled' ? 'not handled' : row.outcome === 'held' ? 'held' : '', row.error ? row.error.message : '']
    const detail = parts.filter(Boolean).join('  ')
    summary.title = row.event.type
    if (detail) summary.append(element('span', 'from' + (row.error ? ' bad' : ''), detail))
    const details = element('details', row.past ? 'past' : '', summary, element('pre', '', JSON.stringify(row.event, null, 2)))
    details.dataset.key = key
    details.open = open.has(key)
    return details
  }))
  if (isAtEnd) log.scrollTop = log.scrollHeight
}

function nameOf(session) {
  const actor = actors.get(session)
  return actor?.kind === 'activity' ? actor.name : session
}

function connect() {
  const socket = new WebSocket(location.origin.replace(/^http/, 'ws'))
  const setStatus = (text, status) => {
    at('connection').textContent = text
    at('light').className = 'dot ' + status
  }
  socket.onopen = () => {
    actors.clear()
    setStatus('live', 'active')
  }
  socket.onmessage = ({ data }) => receive(JSON.parse(data))
  socket.onclose = ({ reason }) => {
    setStatus(reason || 'disconnected', 'error')
    setTimeout(connect, 2000)
  }
}

connect()
drawSoon()
`

export interface Page {
  readonly html: string
  /** Content security policy. */
  readonly policy: string
}

const STATELY = 'https://stately.ai'

/** Passes messages from the WebSocket to Stately's inspector once that is ready. */
const bridge = `
'use strict'
const frame = document.getElementById('inspector')
let waiting = []
const hand = message => frame.contentWindow.postMessage(message, '${STATELY}')
addEventListener('message', ({ source, origin, data }) => {
  if (source !== frame.contentWindow || origin !== '${STATELY}' || data?.type !== '@statelyai.connected') return
  for (const message of waiting ?? []) hand(message)
  waiting = undefined
})
new WebSocket(location.origin.replace(/^http/, 'ws')).onmessage = ({ data }) => {
  const message = JSON.parse(data)
  if (waiting) waiting.push(message)
  else hand(message)
}
`

export const pages: ReadonlyMap<string, Page> = new Map([
  [
    '/',
    pageOf(
      'Perdure inspector',
      style,
      `<header><b>Perdure inspector</b><a href="/stately">open in Stately's inspector</a>` +
        `<span class="state"><span id="light" class="dot"></span><span id="connection">connecting</span></span></header>` +
        `<nav><h2>Actors</h2><div id="actors"></div></nav><main id="chart"><p class="empty">No actor to show yet.</p></main>` +
        `<aside><h2>Snapshot</h2><pre id="context"></pre><h2>Events</h2><div id="log"></div></aside>`,
      script,
    ),
  ],
  [
    '/stately',
    pageOf(
      'Stately inspector',
      'html, body, iframe { margin: 0; border: 0; width: 100%; height: 100% } body { overflow: hidden }',
      `<iframe id="inspector" src="${STATELY}/inspect" title="Stately inspector"></iframe>`,
      bridge,
    ),
  ],
])

function pageOf(title: string, css: string, body: string, code: string): Page {
  const hash = (text: string) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`
  return {
    html:
      `<!doctype html><html lang="en"><head><meta charset="utf-8"><title>${title}</title>` +
      `<meta name="viewport" content="width=device-width"><link rel="icon" href="data:,">` +
      `<style>${css}</style></head><body>${body}<script>${code}</script></body></html>`,
    policy:
      `default-src 'none'; script-src ${hash(code)}; style-src ${hash(css)} 'unsafe-inline'; ` +
      `connect-src 'self' ws:; img-src data:; frame-src ${STATELY}; base-uri 'none'; frame-ancestors 'none'`,
  }
}
