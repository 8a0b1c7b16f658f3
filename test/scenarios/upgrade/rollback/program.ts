/**
 * One process of a rollback, on the build that it is given. It works until it is killed, and reports what it sees to
 * its parent (outside-world.ts). The last process instead finishes what the others have left, and checks the result.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type * as Agents from '#machines/agent/index.ts'
import { apiOf } from '#test/support/source-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until, untilEqual, untilMatches } from '#test/support/until.ts'
import { defineProgram, KEPT_ENTRIES, type Surroundings } from './actors.ts'

/** A filter refuses a reply by the staff in the chat `filtered`, which must go on all the same. */
export type Chat = 'plain' | 'filtered'
type Lane = Chat | 'tickets'

export interface Setup extends Surroundings {
  readonly path: string
  /** How many requests of each lane the earlier processes have acknowledged. */
  readonly acknowledged: Readonly<Record<Lane, number>>
  /** Set for the last process: the number of readings that each meter must have. */
  readonly readings?: Readonly<Record<string, number>>
}

export type Report =
  | { readonly kind: 'acknowledged'; readonly lane: Lane; readonly count: number }
  | { readonly kind: 'effect'; readonly effect: string; readonly key: string }
  /** The group was reset to an entry before it had delivered these tickets. */
  | { readonly kind: 'reset'; readonly tickets: readonly string[] }

/** So many acknowledged requests of a lane are sent again after a kill. */
const REPEATED = 3
/** The effects last this long, so that each kill interrupts some of them. */
const EFFECT_MS = 100
/** The number of entries by which the manual lets a meter's history exceed `keep`. */
const SLACK_ENTRIES = 16
const GROUP = 'perdure:group/archive'
const ERASED_EMAIL = 'erased@example.com'

const setup = JSON.parse(process.argv[2] ?? '') as Setup
const { build, path, acknowledged, readings } = setup
const report = (message: Report) => new Promise(resolve => process.send?.(message, resolve))
process.once('disconnect', () => process.exit(1))

async function cause(effect: string, key: string): Promise<void> {
  await report({ kind: 'effect', effect, key })
  await pause(EFFECT_MS)
}

const { createRuntime, source, meter, ticket, support } = await defineProgram(setup, cause)
const runtime = await createRuntime({
  actors: [meter, ticket, support],
  sources: [source],
  path,
  limits: { ...testLimits, retentionSweepMs: 500 },
})
const group = await runtime.consumerGroup('archive', ticket)
const archived: string[] = []
const consumer = group.consume(async ({ key, idempotencyKey }) => {
  await cause(`archive ${key}`, idempotencyKey)
  archived.push(key)
})

/** The keys sort by their numbers, so the sample with which a start checks the index has none of a rollback's. */
const keyOf = (number: number) => `t-${String(number).padStart(6, '0')}`
const emailOf = (number: number) => `buyer-${number}@example.com`
const messageOf = (chat: Chat, number: number) => `Refund ${chat}-${number}`

async function closeTicket(number: number): Promise<void> {
  await runtime.actor(ticket, keyOf(number)).send({ type: 'CLOSE' }, { id: 'close', start: emailOf(number) })
  await pause(EFFECT_MS / 4)
}

async function askForRefund(chat: Chat, number: number): Promise<void> {
  const handle = runtime.actor(support, chat)
  if (chat === 'filtered' && number % 2 === 0) {
    const parts = [{ type: 'text' as const, text: 'You said POISON' }]
    const message = { id: `reply-${number}`, role: 'assistant' as const, parts }
    await handle.send({ type: 'MESSAGE', mode: 'append', message }, { id: message.id })
  }
  await handle.ask({ type: 'MESSAGE', message: messageOf(chat, number) }, { id: `message-${number}` })
  await handle.waitFor('idle')
}

/** The last process stops after the one request that may have been under way at the kill, and a new one. */
async function work(lane: Lane, request: (number: number) => Promise<void>): Promise<number> {
  const end = readings ? acknowledged[lane] + 2 : Number.POSITIVE_INFINITY
  for (let number = Math.max(0, acknowledged[lane] - REPEATED); number < end; number++) {
    await request(number)
    await report({ kind: 'acknowledged', lane, count: number + 1 })
  }
  return end
}

/** The consumer stops before the reset, so the next process has to deliver the events again. */
async function resetGroup(): Promise<void> {
  await untilMatches(
    () => archived.length,
    count => count >= 10,
  )
  const { seq } = (await apiOf(runtime).get({ address: GROUP }))!
  const before = archived.length
  await untilMatches(
    () => archived.length,
    count => count >= before + 10,
  )
  await consumer.stop()
  await apiOf(runtime).reset({ address: GROUP, toSeq: seq, reason: 'the archive was broken' })
  await report({ kind: 'reset', tickets: archived.slice(before) })
}

async function erasePerson(): Promise<void> {
  const { actors } = await runtime.mentions([ERASED_EMAIL])
  await Promise.all(actors.map(({ key }) => runtime.actor(ticket, key).erase({ wait: true })))
}

async function checkMeter(key: string, count: number): Promise<void> {
  const handle = runtime.actor(meter, key)
  await untilEqual(async () => (await handle.getSnapshot())?.context, { count, wrong: [] })
  async function readHistory() {
    const entries: { seq: number; number: unknown }[] = []
    for await (const { seq, command } of handle.history())
      if (command.kind === 'message') entries.push({ seq, number: command.event.number })
    return entries
  }
  await untilMatches(readHistory, ({ length }) => length <= KEPT_ENTRIES + SLACK_ENTRIES)
  // The state before the oldest reading is the history's base. A further pruning may make a look fail.
  await until(async () => {
    const { seq, number } = (await readHistory())[0]!
    assert.deepEqual((await handle.getSnapshot({ atSeq: seq - 1 }))?.context, { count: number, wrong: [] })
    return true
  })
}

async function checkTickets(count: number): Promise<void> {
  async function listIndexed(): Promise<unknown[]> {
    const found = []
    for await (const { key, value, attributes } of runtime.list(ticket, { complete: true }))
      found.push([key, value, (attributes as { email?: string }).email])
    return found.sort()
  }
  const numbers = Array.from({ length: count }, (_, number) => number)
  await untilEqual(
    listIndexed,
    numbers.map(number => [keyOf(number), 'closed', emailOf(number)]),
  )
  await untilEqual(async () => (await group.status()).handled, count)

  const sample = numbers.filter(number => number % Math.ceil(count / 50) === 0)
  const { actors } = await runtime.mentions([ERASED_EMAIL, ...sample.map(emailOf)])
  assert.deepEqual(
    actors.map(({ key }) => key),
    sample.map(keyOf),
  )
}

async function checkChat(chat: Chat, count: number): Promise<void> {
  const agents = pathToFileURL(join(build.dist, 'bundle/agents.js')).href
  const { chatMessages } = (await import(agents)) as typeof Agents
  const messages = await chatMessages(runtime.actor(support, chat))
  assert.deepEqual(
    messages.filter(({ role }) => role === 'user').map(({ parts }) => parts),
    Array.from({ length: count }, (_, number) => [{ type: 'text', text: messageOf(chat, number) }]),
  )
}

if (acknowledged.tickets === 0) await runtime.actor(ticket, 'to-erase').start(ERASED_EMAIL)
const lanes = Promise.all([
  work('tickets', closeTicket),
  work('plain', number => askForRefund('plain', number)),
  work('filtered', number => askForRefund('filtered', number)),
])
if (build.isNew && !readings) await erasePerson().then(resetGroup)
const [tickets, plain, filtered] = await lanes

for (const [key, count] of Object.entries(readings ?? {})) await checkMeter(key, count)
await checkTickets(tickets)
await checkChat('plain', plain)
await checkChat('filtered', filtered)
await untilEqual(() => runtime.count(support, { where: { newestRole: 'assistant' } } as never), 2)
for await (const letter of runtime.deadLetters.list()) assert.fail(JSON.stringify(letter))
await runtime.stop()
process.exit(0)
