/** The judge. It knows the six promises, what clients were told, what operators asked for, and what the public API shows. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import type { DeadLetter, HistoryEntry } from '#runtime/index.ts'
import { ACCOUNT, BUG, isToReject } from './actors/parts.ts'
import { isPartOf, type Kind, type Node, nodesOf, UNDONE } from './actors/programs.ts'
import { isAcknowledged } from './clients.ts'
import { textOfOutbox } from './database.ts'
import { receiptOf } from './outside.ts'
import {
  type Actor,
  groupOf,
  idOf,
  queuedFor,
  type Request,
  type Scene,
  type State,
  secretOf,
} from './scene.ts'

/** What can be read at the end. */
interface View {
  readonly states: ReadonlyMap<Actor, State>
  readonly letters: readonly DeadLetter[]
}

export interface Verdict {
  /** What no later event can put right. */
  readonly broken: readonly string[]
  /** What is wrong unless work is still in progress. */
  readonly open: readonly string[]
}

export async function judge(scene: Scene): Promise<Verdict> {
  await noteRemains(scene)
  const unended = await unendedActors(scene)
  const states = new Map<Actor, State>()
  for (const actor of scene.actors) {
    const state = await scene.stateOf(actor)
    if (state !== undefined) states.set(actor, state)
  }
  const view = { states, letters: await listed(scene.host.client.deadLetters.list()) }
  const of = (promise: number, findings: Iterable<string>) =>
    [...findings].map(one => `promise ${promise}: ${one}`)
  return {
    broken: [
      ...scene.findings,
      ...scene.outside.inheritedContexts,
      // A member that is cut off runs its attempts until it notices that.
      ...(scene.host.kind === 'cluster' ? [] : scene.outside.overlaps),
      ...of(1, extraEffects(scene, view)),
      ...of(1, overtaken(scene, view)),
      ...of(2, wrongKeys(scene)),
      ...of(3, wrongResults(scene, view)),
      ...of(4, wrongRefunds(scene, view)),
      ...of(5, mailsOutOfOrder(scene)),
    ],
    open: [
      ...of(4, [...unended, ...unsettled(scene), ...missingRefunds(scene, view)]),
      ...of(1, await listed(lostCommands(scene, view))),
      ...of(5, missingMails(scene, view)),
    ],
  }
}

// Promise 1: an acknowledged command takes effect once, or it can be found.

function* extraEffects({ requests }: Scene, { states }: View): Generator<string> {
  for (const [actor, { context }] of states)
    for (const name of new Set(context.booked)) {
      const times = context.booked.filter(one => one === name).length
      const request = requests.find(one => one.name === name && one.actor === actor)
      if (request?.answers.every(({ told, isIgnored }) => told === 'refused' || isIgnored))
        yield `${name} was refused or ignored, but ${idOf(actor)} has booked it`
      if (request && times > 1) yield `${idOf(actor)} has booked ${name} ${times} times`
    }
}

/** A request that is repeated, or held again after a reset, takes a new place. */
function* overtaken({ requests }: Scene, { states }: View): Generator<string> {
  for (const { actor, name, follows } of requests) {
    if (follows === undefined || follows.answers.length > 1 || follows.isUndone) continue
    const booked = states.get(actor)?.context.booked ?? []
    if (booked.includes(name) && booked.indexOf(name) < booked.indexOf(follows.name))
      yield `${idOf(actor)} has booked ${name} before ${follows.name}`
  }
}

async function* lostCommands(scene: Scene, { states, letters }: View): AsyncGenerator<string> {
  const isDeadLetter = (name: string) => letters.some(({ command }) => mentions(command, name))
  for (const request of scene.requests) {
    const { actor, name, verb } = request
    if (!isAcknowledged(request) || request.isUndone || scene.erased.has(actor)) continue
    const state = states.get(actor)
    const hasEffect = verb === 'start' ? state !== undefined : state?.context.booked.includes(name)
    if (hasEffect || isDeadLetter(name) || (state && (await isShownAsNotTaken(scene, request, state))))
      continue
    yield `${name} was acknowledged, but ${idOf(actor)} has not booked it, and it cannot be found`
  }
  const booked = [...states].find(([{ key }]) => key === ACCOUNT)?.[1].context.booked ?? []
  for (const { context } of states.values())
    for (const [step, receipt] of Object.entries(context.receipts))
      if (receipt === 'sent' && !booked.includes(step) && !isDeadLetter(step))
        yield `the message ${step} was sent, but the account has not booked it, and it cannot be found`
  for (const step of new Set(booked)) {
    const times = booked.filter(one => one === step).length
    if (times > timesAllowed(scene, step)) yield `the account has booked ${step} ${times} times`
  }
}

/** Whether the event came after the actor's last end, was left unreceived at an end, or is still queued. */
async function isShownAsNotTaken(
  scene: Scene,
  { actor, name }: Request,
  { status }: State,
): Promise<boolean> {
  if (status === 'active') return false
  const history = await listed(scene.handle(actor).history())
  const index = history.findLastIndex(
    ({ command }) => command.kind === 'message' && command.event.name === name,
  )
  if (index < 0) return false
  // A retry after such an end only finishes compensations, and does not bring the mailbox back.
  const left = history.findLast(({ unreceived = [] }) => mentions(unreceived, name))
  if (left && (await scene.stateOf(actor, left.seq))?.error?.name === 'CompensationFailed') return true
  for (const entry of history.slice(index).reverse())
    if (await isWork(scene, actor, entry)) {
      if (mentions(entry.unreceived ?? [], name)) return true
      // A retry has released them, the record had no room, and the actor has failed again.
      const released = lastHeldBefore(history, entry.seq)
      const isReleased = status === 'error' && released.includes(history[index]!)
      return isReleased && released.length <= (await queuedFor(scene, idOf(actor)))
    }
  return true
}

/** The entries that hold an event before `seq`, which has no later entry. */
function lastHeldBefore(history: readonly HistoryEntry[], seq: number): HistoryEntry[] {
  const events = history.filter(({ command }) => command.kind === 'message')
  const last = new Map(events.map(entry => [entry.command.commandId, entry]))
  return [...last.values()].filter(entry => entry.outcome === 'held' && entry.seq < seq)
}

/** Whether the actor was active in that entry. An operator can also quarantine one that has ended, or reset it to an end. */
async function isWork(scene: Scene, actor: Actor, { outcome, command, seq }: HistoryEntry): Promise<boolean> {
  if (outcome !== 'applied' || command.kind !== 'operator') return outcome === 'applied'
  const states = [await scene.stateOf(actor, seq - 1), await scene.stateOf(actor, seq)]
  return states.some(state => state?.status === 'active')
}

// Promise 2: one call has one key, and two calls never share one.

function* wrongKeys(scene: Scene): Generator<string> {
  const { calls, mails } = scene.outside
  const uses = [
    ...calls,
    ...mails.map(({ group, actor, name, key }) => ({ step: `${name} of ${actor} in ${group}`, key })),
  ]
  for (const [key, steps] of grouped(uses.map(({ key, step }) => [key, step])))
    if (steps.size > 1) yield `${[...steps].join(' and ')} share the key ${key}`
  for (const [step, keys] of grouped(calls.map(({ step, key }) => [step, key]))) {
    // A service without keys may be called again after it has said that it did nothing.
    const counted = [...keys].filter(
      key => !key.startsWith('none-') || calls.some(one => one.key === key && one.isDone),
    )
    if (counted.length > timesAllowed(scene, step)) yield `${step} was called under ${counted.length} keys`
  }
}

function timesAllowed({ reruns, startedAgain }: Scene, step: string): number {
  if (startedAgain.some(key => isPartOf(step, key))) return 1
  return 1 + reruns.filter(isAskedFor => isAskedFor(step)).length
}

// Promise 3: a recorded result goes only to the call that it was recorded for.

function* wrongResults({ outside, requests }: Scene, { states }: View): Generator<string> {
  for (const { context } of states.values())
    for (const [step, receipt] of Object.entries(context.receipts)) {
      if (receipt === 'sent') continue
      if (receipt !== receiptOf(step)) yield `${step} got the ${receipt}`
      else if (!outside.calls.some(call => call.step === step && call.isDone))
        yield `${step} has a receipt, but the gateway has not carried it out`
    }
  for (const { verb, name, actor, answers } of requests) {
    const replied = actor.type === 'wallet' ? receiptOf(`${actor.key}.${name}`) : `booked ${name}`
    const expected = isToReject(name) ? `rejected: no to ${name}` : replied
    for (const { told, reply } of answers)
      if (verb === 'call' && told === 'acknowledged' && reply !== expected)
        yield `the call ${name} got the reply ${inspect(reply)}`
  }
}

// Promise 4: every end is settled. A slot that is not free keeps the last actor of a run from ending.

async function unendedActors({ host }: Scene): Promise<string[]> {
  const findings = []
  for (const [type, definition] of Object.entries(host.definitions))
    if (type !== 'account' && type !== 'teller')
      for await (const { id, value } of host.client.list(definition, { status: 'active' }))
        findings.push(`${id} does not end, and is in ${JSON.stringify(value)}`)
  return findings
}

function* unsettled({ requests, outside, skippedCleanups }: Scene): Generator<string> {
  const { calls, openInterceptors } = outside
  if (openInterceptors > 0) yield `${openInterceptors} interceptors have not ended`
  for (const { verb, name, answers } of requests)
    if (answers.some(({ told }) => told === 'waiting'))
      yield `the ${verb} ${name} has neither a reply nor an error`
  for (const [index, { step, key, isDone }] of calls.entries()) {
    if (
      !isDone ||
      !step.endsWith('.take') ||
      calls.slice(0, index).some(one => one.key === key && one.isDone)
    )
      continue
    const giveBack = step.replace(/take$/, 'giveBack')
    if (calls.slice(index).some(call => call.step === giveBack)) continue
    if (!skippedCleanups.some(isSkipped => isSkipped(step) || isSkipped(giveBack)))
      yield `${step} took an item, and ${giveBack} was not called after it`
  }
}

/** A refund is final, unless an operator has gone back to a time before it. */
function* wrongRefunds(scene: Scene, { states }: View): Generator<string> {
  const { calls } = scene.outside
  for (const [index, { step }] of calls.entries()) {
    if (!step.endsWith('.refund') || timesAllowed(scene, step) > 1) continue
    const charge = step.replace(/refund$/, 'charge')
    if (calls.slice(index).some(call => call.step === charge)) yield `${step} has overtaken ${charge}`
    for (const [actor, state] of states)
      if (keptCharges(actor, state).some(({ name }) => step === `${name}.refund`))
        yield `${idOf(actor)} has succeeded in spite of ${step}`
  }
}

const CHILDREN: readonly Kind[] = ['child', 'children', 'machine', 'linked']

/** The nodes whose charges may stay: those of a run that is done, or else of its outermost sagas that have returned. */
function completed({ program }: Actor, { status, context }: State): Node[] {
  const returned = outsideOfSagas(program).filter(
    ({ kind, name }) => kind === 'saga' && `${name}.charge` in context.receipts,
  )
  return nodesOf(status === 'done' ? program : returned, UNDONE).filter(({ kind }) => !UNDONE.includes(kind))
}

/** Those whose charges must stay. A run with an `undo` of its own may enclose its sagas. */
function keptCharges(actor: Actor, state: State): Node[] {
  const mayEnclose = outsideOfSagas(actor.program).some(({ kind }) => kind === 'charge')
  return mayEnclose && state.status !== 'done' ? [] : completed(actor, state)
}

const outsideOfSagas = (program: readonly Node[]) => nodesOf(program, [...CHILDREN, ...UNDONE, 'saga'])

/** A child that has returned keeps its charges, so only those of the root's own run are judged. */
function* missingRefunds({ outside, skippedCleanups }: Scene, { states }: View): Generator<string> {
  const isDone = (step: string) => outside.calls.some(call => call.step === step && call.isDone)
  for (const [actor, state] of states)
    for (const node of nodesOf(actor.program, CHILDREN)) {
      const { name } = node
      const [charge, refund] = [`${name}.charge`, `${name}.refund`]
      if (completed(actor, state).includes(node) || !isDone(charge) || isDone(refund)) continue
      if (!skippedCleanups.some(isSkipped => isSkipped(charge) || isSkipped(refund)))
        yield `${idOf(actor)} is '${state.status}', and has kept ${charge}`
    }
}

/** This is checked before the repair, since a retry would hide it. */
export async function noteEndsByBugs(scene: Scene): Promise<void> {
  for (const actor of scene.actors)
    if ((await scene.stateOf(actor))?.error?.message.includes(BUG))
      scene.findings.push(`promise 4: a bug has ended ${idOf(actor)} instead of suspending it`)
}

// Promise 5: every published event reaches every consumer group, in order for its actor.

function* missingMails({ groups, outside }: Scene, { states }: View): Generator<string> {
  for (const [index, type] of groups.entries())
    for (const [actor, { context }] of states)
      for (const name of actor.type === type ? context.booked : [])
        if (
          !outside.mails.some(
            mail => mail.group === groupOf(index) && mail.actor === actor.key && mail.name === name,
          )
        )
          yield `${idOf(actor)} has published ${name}, which has not reached ${groupOf(index)}`
}

function* mailsOutOfOrder({ outside, restoredAtMails }: Scene): Generator<string> {
  const newest = new Map<string, number>()
  const keys = new Set<string>()
  for (const [index, { group, actor, name, seq, key }] of outside.mails.entries()) {
    if (restoredAtMails.includes(index)) newest.clear()
    if (keys.has(key) || outside.deadMails.has(name)) continue
    keys.add(key)
    if (seq < (newest.get(group + actor) ?? 0)) yield `${group} got ${name} of ${actor} after a later event`
    newest.set(group + actor, seq)
  }
}

// Promise 6: of an erased actor nothing can be read. This is also checked during a run, since a repair removes dead letters.

export async function noteRemains(scene: Scene): Promise<void> {
  for (const actor of scene.erased) {
    const places = {
      'its state': await scene.stateOf(actor),
      'its history': await listed(scene.handle(actor).history()),
      'a dead letter': await listed(scene.host.client.deadLetters.list()),
      'the list of problems': await scene.http('/problems'),
      'the outbox': scene.host.database ? await textOfOutbox(scene.host.database) : '',
      'the audit log': await scene.http('/audit'),
    }
    for (const [place, found] of Object.entries(places))
      if (place === 'its state' ? found : JSON.stringify(found).includes(secretOf(actor)))
        scene.findings.push(`promise 6: ${idOf(actor)} is erased, but ${place} has its data`)
  }
}

export function noteRemainsIn(backup: string, { erased, findings }: Scene): void {
  for (const actor of erased)
    for (const file of readdirSync(backup, { recursive: true, withFileTypes: true }))
      if (file.isFile() && readFileSync(join(file.parentPath, file.name)).includes(secretOf(actor)))
        findings.push(`promise 6: ${idOf(actor)} is erased, but ${file.name} of a later backup has its data`)
}

const mentions = (value: unknown, name: string) => JSON.stringify(value).includes(`"name":"${name}"`)

function grouped(pairs: readonly (readonly [string, string])[]): Map<string, Set<string>> {
  const groups = new Map<string, Set<string>>()
  for (const [key, value] of pairs) groups.set(key, (groups.get(key) ?? new Set<string>()).add(value))
  return groups
}

export async function listed<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all = []
  for await (const item of items) all.push(item)
  return all
}
