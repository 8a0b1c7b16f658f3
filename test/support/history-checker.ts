/**
 * Checks the clients' answers and the recorded side effects against a cluster's log. The log is read directly from the
 * stream, without any member or journal.
 */
import assert from 'node:assert/strict'
import type { JournalEntry } from '#actors/model/commit.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { followCommits, type ReaderDeps } from '#cluster/log/commit-reader.ts'
import { HEADER } from '#cluster/log/log-message.ts'
import type { Run } from './faults/till.ts'
import type { Acknowledged, ObservedSnapshot } from './faults/till-load.ts'
import { until } from './until.ts'

/** An entry, with the shard, member and epoch that committed it. */
interface Placed {
  readonly entry: JournalEntry
  readonly shard: number
  readonly member: string
  readonly epoch: number
}

/** A published event, as read from the events stream. */
interface Heard {
  readonly address: string
  readonly seq: number
  readonly added: number
}

export interface History {
  readonly entries: readonly Placed[]
  readonly byActor: ReadonlyMap<string, readonly Placed[]>
  readonly heard: readonly Heard[]
  readonly tenures: readonly { readonly shard: number; readonly epoch: number; readonly member: string }[]
}

const READS_MAX = 20

/**
 * Reads the whole log and checks its consistency: positions are consecutive in each shard, epochs only grow, and in
 * each epoch only the member that claimed it commits.
 */
export async function readHistory(deps: ReaderDeps): Promise<History> {
  const { connection, layout } = deps
  const end = async () => (await connection.jsm.streams.info(layout.names.journalStream)).state.last_seq
  for (let reads = 0; reads < READS_MAX; reads++) {
    const before = await end()
    const history = await readOnce(deps)
    // Shards are read one by one. If the log grew meanwhile, a message could appear without the step that sent it.
    if ((await end()) === before) return history
  }
  throw new Error(`the log did not come to rest while it was read ${READS_MAX} times`)
}

async function readOnce(deps: ReaderDeps): Promise<History> {
  const entries: Placed[] = []
  const tenures: { shard: number; epoch: number; member: string }[] = []
  for (let shard = 0; shard < deps.layout.shards; shard++) {
    let position = 0
    let reign: { shard: number; epoch: number; member: string } | undefined
    const reader = followCommits(deps, shard, undefined, ({ kind, epoch, member, commit }) => {
      if (kind === 'claim') {
        assert.ok(
          epoch > (reign?.epoch ?? 0),
          `shard ${shard}: a claim of epoch ${epoch} after ${reign?.epoch}`,
        )
        reign = { shard, epoch, member }
        tenures.push(reign)
      }
      assert.deepEqual({ shard, epoch, member }, reign, `shard ${shard}: somebody else commits`)
      if (commit === undefined) return
      if (commit.entries.length > 0) assert.equal(commit.first, position + 1, `shard ${shard}: a gap`)
      for (const entry of commit.entries) {
        assert.equal(entry.position, ++position)
        entries.push({ entry, shard, member, epoch })
      }
    })
    await reader.caughtUp()
    await reader.stop()
  }
  const byActor = new Map<string, Placed[]>()
  for (const placed of entries) {
    const { address } = placed.entry
    byActor.set(address, [...(byActor.get(address) ?? []), placed])
  }
  return { entries, byActor, heard: await heardOf(deps, addedOf(entries).size), tenures }
}

/** Reads all of the events stream. It is copied from the log with a delay, so this first waits for `countMin` events. */
async function heardOf({ connection, layout }: ReaderDeps, countMin: number): Promise<Heard[]> {
  const stream = layout.names.eventsStream
  const count = await until(async () => {
    const { messages } = (await connection.jsm.streams.info(stream)).state
    return messages >= countMin ? messages : undefined
  })
  const consumer = await connection.js.consumers.get(stream)
  const places = new Map<number, Heard>()
  for (let left = count; left > 0;)
    for await (const message of await consumer.fetch({ max_messages: left, expires: 5_000 })) {
      left--
      const event = {
        address: message.headers?.get(HEADER.address) ?? '',
        seq: Number(message.headers?.get(HEADER.seq)),
        added: message.json<{ added: number }>().added,
      }
      // A new stream leader may copy events again that the previous leader had copied.
      const place = Number(message.headers?.get('Nats-Stream-Source').split(' ')[1])
      assert.deepEqual(places.get(place) ?? event, event, `two events at ${place} of the log`)
      places.set(place, event)
    }
  return [...places.values()]
}

/** A till's count after each ADD entry, by address and seq. */
function addedOf(entries: readonly Placed[]): Map<string, number> {
  const counts = new Map<string, number>()
  const added = new Map<string, number>()
  for (const { entry } of entries) {
    const { command, address } = entry
    if (command.kind !== 'message' || command.event.type !== 'ADD') continue
    const count = (counts.get(address) ?? 0) + 1
    counts.set(address, count)
    added.set(`${address}@${entry.seq}`, count)
  }
  return added
}

/** Each acknowledged command is in the log once, at the acknowledged position, and in the order it was sent. */
export function checkAcknowledged({ byActor }: History, acknowledged: readonly Acknowledged[]): void {
  const last = new Map<string, number>()
  for (const { address, id, position } of acknowledged) {
    const found = (byActor.get(address) ?? []).filter(({ entry }) => entry.command.commandId === id)
    assert.deepEqual(
      found.map(({ entry }) => entry.position),
      [position],
      `${address}: command ${id} was acknowledged at ${position}`,
    )
    const { seq } = found[0]!.entry
    assert.ok(seq > (last.get(address) ?? 0), `${address}: command ${id} came before the one sent before it`)
    last.set(address, seq)
  }
  for (const [address, placed] of byActor)
    assert.deepEqual(
      placed.map(({ entry }) => entry.seq),
      placed.map((_, index) => index + (placed[0]?.entry.seq ?? 0)),
      `${address}: its entries follow one another`,
    )
}

/** Each state that a client received equals the fold of the entries up to it. */
export function checkSnapshots({ byActor }: History, shown: readonly ObservedSnapshot[]): void {
  const states = new Map<string, number>()
  for (const [address, placed] of byActor) {
    let added = 0
    for (const { entry } of placed) {
      if (entry.command.kind === 'message' && entry.command.event.type === 'ADD') added++
      states.set(`${address}@${entry.seq}`, added)
    }
  }
  for (const { address, seq, added } of shown)
    assert.equal(added, states.get(`${address}@${seq}`), `${address}: a state after entry ${seq}`)
}

/** Each ADD published exactly one event, with the right count. */
export function checkReceived({ entries, heard }: History): void {
  const published = new Map(heard.map(({ address, seq, added }) => [`${address}@${seq}`, added]))
  assert.equal(heard.length, published.size, 'an event was heard twice')
  assert.deepEqual([...published].sort(), [...addedOf(entries)].sort())
}

/**
 * Every side effect is backed by the log. A print runs at most once, and only on the member that committed its start. A
 * payment is made once, and only for a till that received PAY. Each result is applied once.
 */
export function checkRuns({ entries, byActor }: History, runs: readonly Run[]): void {
  const begun = new Map<string, string>()
  const ended = new Map<string, number>()
  for (const { entry, member } of entries) {
    const { command } = entry
    if (command.kind === 'operator' && command.order.type === 'attempt')
      begun.set(taskOf(command.order.token), member)
    if (command.kind === 'result' && command.outcome.status === 'done' && entry.outcome === 'applied')
      ended.set(taskOf(command.token), (ended.get(taskOf(command.token)) ?? 0) + 1)
  }
  for (const [key, count] of ended) assert.equal(count, 1, `${key}: its result was taken ${count} times`)
  const printed = runs.filter(({ work, what }) => work === 'print' && what === 'begun')
  assert.deepEqual(twice(printed.map(({ task }) => task)), [], 'prints that ran twice')
  for (const { key, task, member } of printed)
    assert.equal(begun.get(task), member, `print ${key} ran on ${member} without a commit of its own`)
  const paid = runs.filter(({ work, what }) => work === 'pay' && what === 'begun')
  assert.deepEqual(twice(paid.map(({ task }) => task)), [], 'payments made twice')
  for (const { key } of paid) {
    const told = (byActor.get(key.slice(0, key.lastIndexOf(':'))) ?? []).some(
      ({ entry: { command } }) => command.kind === 'message' && command.event.type === 'PAY',
    )
    assert.ok(told, `payment ${key} was made of a till that was never told to pay`)
  }
  const made = new Set(runs.filter(({ what }) => what === 'begun').map(({ task }) => task))
  for (const key of ended.keys()) assert.ok(made.has(key), `${key}: a result of work that never ran`)
}

interface Token {
  readonly actor: string
  readonly incarnation: number
  readonly epoch: number
  readonly task: number
}

/** The same format as `Run.task`. The address ends at the last colon. */
function taskOf({ actor, incarnation, epoch, task }: Token): string {
  return `${actor}:${incarnation}.${epoch}.${task}`
}

function twice(keys: readonly string[]): string[] {
  return keys.filter((key, index) => keys.indexOf(key) !== index)
}

/** Each message from a till to a tally arrived exactly once, within a shard or across shards. */
export function checkSent({ entries, byActor }: History, shards: number): void {
  const sent = new Map<string, number>()
  let across = 0
  for (const { entry, shard } of entries) {
    const { command } = entry
    if (command.kind !== 'message' || command.event.type !== 'ADD') continue
    const target = `tally/${String(command.event.tally)}`
    sent.set(target, (sent.get(target) ?? 0) + 1)
    if (shardOf(target, shards) !== shard) across++
  }
  assert.ok(across > 0, 'nothing went between shards')
  for (const [target, count] of sent)
    assert.equal(
      (byActor.get(target) ?? []).filter(({ entry }) => entry.command.kind === 'message').length,
      count,
      `${target}: how often it heard`,
    )
}
