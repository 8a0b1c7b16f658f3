/**
 * Records what becomes of an event, for each sender, each condition of its receiver and each value of `unhandled`.
 * fates.tsv has the outcomes. After an intended change, run this test with PERDURE_GOLDEN=write, and read the diff.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import type { AnyStateMachine } from 'xstate'
import type { Command } from '#actors/model/command.ts'
import type { ActorHandle } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import {
  CONDITIONS,
  type Definitions,
  definitionsWith,
  SENDERS,
  senderWorkflow,
} from '#test/support/fate-actors.ts'

const GOLDEN = new URL('fates.tsv', import.meta.url)
const COLUMNS = ['unhandled', 'receiver', 'condition', 'sender', 'told', 'kept', 'entries', 'retried letter']
const DELAY_MS = 500

/** One event for one actor. */
class Case {
  #told = '-'
  #retried: { id: string; reply: string } | undefined
  readonly #rt: VirtualTimeRuntime
  readonly #receiver: string
  readonly #condition: string
  readonly #sender: string
  readonly #key: string
  readonly #event: { type: string }
  readonly #handle: ActorHandle<AnyStateMachine, object>
  readonly #address: string

  constructor(
    rt: VirtualTimeRuntime,
    definitions: Definitions,
    receiver: string,
    condition: string,
    sender: string,
  ) {
    this.#rt = rt
    this.#receiver = receiver
    this.#condition = condition
    this.#sender = sender
    this.#event = { type: condition === 'unknown' ? 'NOPE' : 'X' }
    this.#key = `${this.#event.type}-${sender}-${condition.replace(':', '-')}-${receiver}`
    const isChild = sender === 'parent'
    this.#handle = rt.actor(definitions[isChild ? 'parent' : receiver]!, this.#key) as never
    this.#address = isChild ? `${this.#handle.id}/child` : this.#handle.id
  }

  get name(): string[] {
    return [this.#receiver, this.#condition, this.#sender]
  }

  /** Starts the receiver, sets the timers of the senders that need one, and brings the receiver into its condition. */
  async prepare(): Promise<void> {
    const [handle, condition] = [this.#handle, this.#condition]
    if (condition === 'missing') return
    await handle.start(condition)
    for (const click of this.#clicks()) {
      if (this.#sender === 'delayed') await handle.send(this.#event, { delayMs: DELAY_MS })
      if (this.#sender === 'itself' || this.#sender === 'child')
        await handle.send({ type: this.#sender, event: this.#event, click })
    }
    if (condition === 'terminated') await handle.terminate('test')
    else if (condition === 'quarantined') await handle.quarantine('test')
    else if (this.#receiver !== 'workflow' && this.#receiver !== 'store') await this.#enter(condition)
  }

  async dismiss(): Promise<void> {
    if (this.#condition === 'dismissed') await this.#handle.terminate('test')
  }

  async send(): Promise<void> {
    const [rt, sender, event] = [this.#rt, this.#sender, this.#event]
    if (['sendTo', 'sends', 'asks', 'calls'].includes(sender)) {
      const input = { sender, receiver: this.#receiver, event, times: this.#clicks().length }
      await rt.actor(senderWorkflow, this.#key).start(input)
    }
    for (const _ of this.#clicks()) {
      if (sender === 'stream') void sendUnawaited(rt.engine, this.#address, event)
      if (sender === 'parent') await this.#handle.send({ type: 'forward', event })
      if (sender === 'send' || sender === 'ask') this.#told = await replyOf(this.#handle[sender](event))
    }
  }

  /** What the sender has learned, what is kept of the event, and the outcomes of its entries. */
  async observe(letters: Letters): Promise<string[]> {
    const { journal } = this.#rt.engine.shard
    if (this.#sender === 'asks' || this.#sender === 'calls') {
      const sender = await this.#rt.actor(senderWorkflow, this.#key).getSnapshot()
      this.#told = sender?.status === 'done' ? String(sender.output) : 'waits'
    }
    const record = journal.read(this.#address)?.record
    const isOurs = (command: Command) => command.kind === 'message' && command.event.type === this.#event.type
    const lists = { deferred: record?.earlyEvents, held: record?.undelivered ?? record?.quarantine?.held }
    const kept = [
      ...(letters.get(this.#address) ?? []).map(({ error }) => `letter:${error.name}`),
      ...Object.entries(lists).flatMap(([name, list = []]) => list.filter(isOurs).map(() => name)),
      ...(record?.timers.filter(({ event }) => event.type === this.#event.type).map(() => 'timer') ?? []),
    ]
    const entries = journal
      .entries(this.#address, 0, 100)
      .filter(({ command }) =>
        command.kind === 'timer' ? this.#hasTimer : isOurs(command) && !('delayMs' in command),
      )
    return [this.#told, kept.join('+') || '-', entries.map(({ outcome }) => outcome).join('+') || '-']
  }

  /** Retries the first dead letter. A condition such as `then:guarded` lets the machine enter that state first. */
  async retry(letters: Letters): Promise<void> {
    const [letter] = letters.get(this.#address) ?? []
    if (letter === undefined) return
    if (this.#condition.startsWith('then:')) await this.#enter(this.#condition.slice('then:'.length))
    this.#retried = { id: letter.id, reply: await replyOf(this.#rt.deadLetters.retry(letter.id)) }
  }

  /** The reply to the retry, and what has become of the letter. */
  observeRetry(letters: Letters): string {
    if (this.#retried === undefined) return '-'
    const { id, reply } = this.#retried
    const left = letters.get(this.#address)
    return `${reply}, ${left === undefined ? 'goes' : left.some(letter => letter.id === id) ? 'stays' : 'replaced'}`
  }

  get #hasTimer(): boolean {
    return this.#sender === 'delayed' || this.#sender === 'itself'
  }

  #clicks(): number[] {
    return this.#condition === 'doubleClick' ? [1, 2] : [1]
  }

  async #enter(state: string): Promise<void> {
    if (state === 'unknown' || state === 'otherState' || state.startsWith('then:')) return
    const event = { type: state }
    await this.#handle.send(this.#sender === 'parent' ? { type: 'forward', event } : event)
  }
}

type Letters = ReturnType<typeof lettersByActor>

function lettersByActor(rt: VirtualTimeRuntime) {
  return Map.groupBy(rt.engine.shard.journal.deadLetters(undefined, 1_000), ({ command }) => command.target)
}

/** Sends the events of all cases whose sender is a batch. */
async function sendBatches(rt: VirtualTimeRuntime, definitions: Definitions): Promise<void> {
  for (const [receiver, conditions] of Object.entries(CONDITIONS)) {
    const send = (id: string, prefix: string, type: string) =>
      rt.batch(`${receiver}-${id}`, definitions[receiver]!, { prefix }, { send: { type } })
    await send('known', 'X-batch-', 'X')
    if (conditions.includes('unknown')) await send('unknown', 'NOPE-batch-', 'NOPE')
    if (conditions.includes('doubleClick')) await send('again', 'X-batch-doubleClick', 'X')
  }
}

function replyOf(reply: Promise<{ handled?: boolean; held?: true }>): Promise<string> {
  return reply.then(
    ({ handled, held }) => (held ? 'held' : handled === false ? 'not handled' : 'handled'),
    error => error.code,
  )
}

function applies(receiver: string, condition: string, sender: string): boolean {
  const needsActor = ['delayed', 'itself', 'child', 'parent', 'batch'].includes(sender)
  if (condition === 'missing' && needsActor) return false
  if (condition.startsWith('then:')) return ['stream', 'sendTo', 'sends'].includes(sender)
  if (sender === 'calls') return receiver === 'workflow'
  if (sender === 'parent')
    return receiver === 'machine' && !['terminated', 'quarantined', 'dismissed'].includes(condition)
  if (sender === 'itself' || sender === 'child') return receiver === 'machine' || receiver === 'deferring'
  return true
}

async function outcomesWith(unhandled: 'ignore' | 'record' | 'refuse' | undefined): Promise<string[][]> {
  const logger = { warn() {}, error() {} }
  const definitions = definitionsWith(unhandled)
  await using rt = new VirtualTimeRuntime({ actors: Object.values(definitions), activityWaitMs: 1, logger })
  const cases = Object.entries(CONDITIONS).flatMap(([receiver, conditions]) =>
    conditions.flatMap(condition =>
      SENDERS.filter(sender => applies(receiver, condition, sender)).map(
        sender => new Case(rt, definitions, receiver, condition, sender),
      ),
    ),
  )
  await Promise.all(cases.map(one => one.prepare()))
  await rt.advance(10)
  await Promise.all(cases.map(one => one.dismiss()))
  await Promise.all(cases.map(one => one.send()))
  await sendBatches(rt, definitions)
  await rt.advance(4 * DELAY_MS)
  const letters = lettersByActor(rt)
  const observed = await Promise.all(cases.map(one => one.observe(letters)))
  await Promise.all(cases.map(one => one.retry(letters)))
  const left = lettersByActor(rt)
  return cases.map((one, index) => [
    unhandled ?? 'default',
    ...one.name,
    ...observed[index]!,
    one.observeRetry(left),
  ])
}

test('each event has the fate that fates.tsv records', async () => {
  const rows = [COLUMNS]
  for (const unhandled of [undefined, 'ignore', 'record', 'refuse'] as const)
    rows.push(...(await outcomesWith(unhandled)))
  const actual = rows.map(row => row.join('\t'))
  if (process.env.PERDURE_GOLDEN === 'write') writeFileSync(GOLDEN, `${actual.join('\n')}\n`)
  const recorded = readFileSync(GOLDEN, 'utf8').trimEnd().split('\n')
  const changes = actual.flatMap((row, index) =>
    row === recorded[index] ? [] : `${recorded[index]} → ${row}`,
  )
  assert.deepEqual(changes, [])
  assert.equal(actual.length, recorded.length)
})
