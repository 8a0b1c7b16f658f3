/**
 * Generated edits, judged by a twin: plain XState runs the last build from the start, with the same input and events. The actor must end
 * as its twin, or be suspended or named, as `verify --waiting` has predicted. If `begin` is the advice, it must then end as its twin.
 * Its past must read as it did before the edit, or be marked as inferred, or be unavailable.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { fromStore } from '@xstate/store'
import { type AnyActorLogic, createActor, SimulatedClock } from 'xstate'
import { type AnyDefinition, defineMachine, defineStore } from '#runtime/index.ts'
import { Deploys, HOUR_MS } from '#test/support/edited-code.ts'
import { fewRuns, isFull, runs } from '#test/support/effort.ts'
import {
  drawEdit,
  type Edit,
  FIELDS,
  INPUT,
  initialOf,
  machineOf,
  type Parts,
  REMINDER_MS,
  storeOf,
} from '#test/support/generated-edits.ts'

const END_MS = 20 * HOUR_MS

class Twin {
  readonly calls: string[] = []
  readonly clock = new SimulatedClock()
  readonly actor

  constructor(edit: Edit, parts: Parts) {
    const logic =
      edit.shape === 'store' ? fromStore(storeOf(edit, parts) as never) : machineOf(edit, parts, this.calls)
    this.actor = createActor(logic as AnyActorLogic, { input: INPUT, clock: this.clock }).start()
  }

  get snapshot() {
    const root = this.actor.getSnapshot()
    return root.children?.part?.getSnapshot() ?? root
  }

  /** Takes events, and numbers as time that passes. */
  async play(...moves: readonly (string | number)[]): Promise<void> {
    await turn()
    for (const move of moves) {
      if (typeof move === 'string') this.actor.send({ type: move })
      await turn()
      for (let left = Number(move); left > 0; left -= HOUR_MS / 4) {
        this.clock.increment(Math.min(left, HOUR_MS / 4))
        await turn()
      }
    }
  }
}

/** What the actor has done under the first build. Events that it would ignore are left out, since the edit might take them. */
async function pastOf(edit: Edit) {
  const twin = new Twin(edit, edit.before)
  await twin.play()
  const events: string[] = []
  for (const type of edit.events[0]) {
    if (type !== 'ADD' && !twin.snapshot.can({ type })) continue
    events.push(type)
    await twin.play(type)
  }
  const active: string[] = JSON.stringify(twin.snapshot.value ?? '').match(/[ab]\d?/g) ?? []
  const isActive = (place: string) => active.includes(place.split('-')[0]!)
  const isLeft = (place: string) =>
    /^[ab]\d/.test(place) && active.some(state => state[0] === place[0] && state > place)
  const changed = Object.keys(edit.before).filter(place => edit.before[place] !== edit.after[place])
  const has = (parts: Parts, ...kinds: string[]) =>
    changed.some(place => isActive(place) && kinds.includes(parts[place]!))
  const leavesAtOnce = has(edit.after, 'always', 'invoke')
  const hasEnded = Object.keys(edit.before).some(
    place => isActive(place) && /\d-/.test(place) && ['remind', 'notify'].includes(edit.before[place]!),
  )
  const isEdited = edit.isRolledBack
    ? has(edit.after, 'always')
    : changed.some(isLeft) || has(edit.before, 'remind', 'notify') || (leavesAtOnce && hasEnded)
  return { twin, events, isActive, isEdited, losesWork: has(edit.before, 'after', 'slow') }
}

type Past = Awaited<ReturnType<typeof pastOf>>

/** An actor may be suspended for a rename, or where it would otherwise go wrong. */
function maySuspend(edit: Edit, past: Past, reason: string): boolean {
  const { before, after, hasInput, start, isRolledBack } = edit
  const changed = FIELDS.filter(place => before[place] !== after[place])
  const [from, to] = isRolledBack ? [after, before] : [before, after]
  const hasData = (place: string) =>
    (hasInput && place === 'field0') || (to[place] && (isRolledBack || past.events.includes('ADD')))
  if (/holds a list/.test(reason)) return from.paid === 'list' && to.paid === 'object'
  if (/renamed to/.test(reason))
    return changed.some(place => to[place]) && changed.some(place => from[place] && hasData(place))
  if (/cannot be computed/.test(reason)) return start !== 'input' && hasInput && changed.includes('field0')
  return past.losesWork && !isRolledBack
}

async function start(
  site: Deploys,
  edit: Edit,
  { twin, events, isActive }: Past,
  calls: string[],
): Promise<void> {
  const { value, context, machine } = twin.snapshot
  if (edit.start === 'input') {
    await site.actor('k').start(INPUT, { id: site.id })
    return play(site, ...events)
  }
  const isRow = edit.start === 'row'
  calls.push(...twin.calls.filter(place => !(isRow && isActive(place))))
  const snapshot = isRow ? machine.resolveState({ value, context }) : twin.actor.getPersistedSnapshot()
  await site.actor('k').start(undefined, { id: site.id, snapshot })
}

async function play(site: Deploys, ...moves: readonly (string | number)[]): Promise<void> {
  // An early event that is refused counts as one that the twin ignores.
  // A field of another shape may make a NaN, which is refused too. `judge` checks that `verify` has named that field.
  const unlessExpected = (error: Error) =>
    assert.ok(error.name === 'UnexpectedEvent' || error.message.includes('context.paid would be NaN'), error)
  await site.runtime.advance(0)
  for (const move of moves) {
    if (typeof move === 'string')
      await site.actor('k').send({ type: move }, { id: site.id }).catch(unlessExpected)
    await site.runtime.advance(Number(move) || 0)
  }
}

/** The states and timelines of the actor and its child, up to the entries of an earlier reading. */
async function readPast(site: Deploys, edit: Edit, lastSeqs?: readonly number[]) {
  const { api } = site.runtime.engine
  const addresses = edit.shape === 'child' ? ['order/k', 'order/k/part'] : ['order/k']
  const read = async (address: string, index: number) => {
    const lastSeq = lastSeqs?.[index] ?? (await api.get({ address }))!.seq
    const states = []
    for (let atSeq = 1; atSeq <= lastSeq; atSeq++) {
      const view = await api.get({ address, atSeq }).catch(error => assert.equal(error.code, 'Unavailable'))
      states.push(view ? { value: view.value, context: view.context, inferred: view.inferred } : undefined)
    }
    return { lastSeq, states, timeline: await api.timeline({ address, before: lastSeq + 1 }) }
  }
  return Promise.all(addresses.map(read))
}

/** Whether the edit only adds fields, and transitions for events that the actor has not had. */
function onlyAdds({ before, after }: Edit): boolean {
  return Object.keys(before).every(
    place =>
      before[place] === after[place] ||
      (before[place] === '' && (FIELDS.includes(place) || after[place] === 'on')),
  )
}

async function assertSamePast(
  site: Deploys,
  edit: Edit,
  was: Awaited<ReturnType<typeof readPast>>,
): Promise<void> {
  const now = await readPast(
    site,
    edit,
    was.map(({ lastSeq }) => lastSeq),
  )
  const isWhole = onlyAdds(edit) && !site.suspension('order/k') && !site.suspension('order/k/part')
  for (const [index, { states, timeline }] of now.entries()) {
    for (const [at, state] of states.entries()) {
      const then = was[index]!.states[at]!
      if (state === undefined) assert.ok(!isWhole, `entry ${at + 1} is unavailable`)
      else if (state.inferred && !isWhole) assert.deepEqual(state.value, then.value)
      else assert.deepEqual({ ...state, inferred: undefined }, then)
    }
    const rowsOf = ({ rows }: typeof timeline) =>
      timeline.incomplete === undefined
        ? rows
        : rows.filter(({ kind }) => kind === 'state' || kind === 'event')
    assert.deepEqual(rowsOf(timeline), rowsOf(was[index]!.timeline))
    if (isWhole) assert.equal(timeline.incomplete, undefined)
  }
}

async function judge(t: TestContext, edit: Edit, past: Past, digestEvery: number): Promise<string> {
  const site = new Deploys(t)
  const calls: string[] = []
  const build = (parts: Parts): AnyDefinition =>
    edit.shape === 'store'
      ? defineStore({ type: 'order', version: '1', store: storeOf(edit, parts) as never })
      : defineMachine({ version: '1', machine: machineOf(edit, parts, calls) })
  const last = edit.isRolledBack ? edit.before : edit.after
  const meanwhile = edit.isRolledBack ? ['ADD'] : []
  const ending = [REMINDER_MS, ...edit.events[1], END_MS]
  await site.deploy(build(edit.before), digestEvery)
  await start(site, edit, past, calls)
  await play(site, REMINDER_MS)
  const history = await readPast(site, edit)
  if (edit.isRolledBack) await site.deploy(build(edit.after))
  await play(site, ...meanwhile)

  const { differences, missed } = site.waiting(build(last))
  await site.deploy(build(last))
  await play(site, 'TOUCH')
  await assertSamePast(site, edit, history)
  const reason = site.suspension('order/k') || site.suspension('order/k/part')
  assert.deepEqual(
    differences.map(({ what }) => what),
    reason ? [reason] : [],
  )
  if (reason) {
    assert.ok(maySuspend(edit, past, reason), reason)
    return /holds a list/.test(reason) ? 'suspended for a shape' : 'suspended'
  }
  const reported = [...site.logged, ...(await site.problems())]
  for (const { what } of missed)
    assert.ok(
      reported.some(line => line.includes(what)),
      `neither a warning nor a problem: ${what}`,
    )
  // An actor that is not named must need no help.
  for (const _ of missed.length > 0 ? [1, 2] : []) {
    await site.actor('k').upgrade({ begin: true, id: site.id })
    await play(site)
  }
  await play(site, ...ending)
  assert.deepEqual(calls, [...new Set(calls)], 'a call ran twice')
  assert.deepEqual(site.differences(), [])
  if (missed.some(({ what }) => what.includes("'paid'"))) {
    assert.notEqual(edit.before.paid, edit.after.paid)
    assert.ok(!missed.some(({ what }) => /holds a list.*an object/.test(what)))
    return 'named for a shape'
  }
  if (missed.some(({ what }) => what.includes('entered again')) && !edit.isRolledBack) return 'named'

  const twin = new Twin(edit, last)
  await twin.play(...past.events, REMINDER_MS, ...meanwhile, ...ending)
  const part = defineMachine({ machine: machineOf({ ...edit, shape: 'nested' }, last, []) })
  const handle = edit.shape === 'child' ? site.actor('k').child(part, 'part') : site.actor('k')
  const seen = ({ value = {}, context }: typeof twin.snapshot, made: string[]) => ({
    value,
    fields: Object.keys(initialOf(edit, last)).map(name => context[name]),
    calls: made.toSorted(),
  })
  assert.deepEqual(seen(await handle.getSnapshot(), calls), seen(twin.snapshot, twin.calls))
  return missed.length > 0 ? 'begun' : 'fits'
}

test('an edit fits, suspends the actor, or is named', async t => {
  const counts: Record<string, number> = {}
  const rare = isFull ? ['named', 'named for a shape', 'suspended for a shape'] : []
  const missing = () => ['fits', 'begun', 'suspended', ...rare].filter(verdict => !counts[verdict])
  for (let seed = 1; seed <= (missing().length > 0 ? runs(800) : fewRuns(800)); seed++) {
    const edit = drawEdit(seed)
    const past = await pastOf(edit)
    if (past.isEdited) continue
    await t.test(`seed ${seed}`, async t => {
      const verdict = await judge(t, edit, past, seed % 2 === 0 ? 1 : 16).catch(error => {
        t.diagnostic(JSON.stringify(edit))
        throw error
      })
      counts[verdict] = (counts[verdict] ?? 0) + 1
    })
  }
  t.diagnostic(JSON.stringify(counts))
  assert.deepEqual(missing(), [])
})
