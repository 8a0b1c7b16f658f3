/**
 * Helpers for engine tests: a virtual-time runtime, and access to internals that clients cannot see (dead letters, the
 * journal, verification by replay).
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import type { AnyEventObject } from 'xstate'
import type { Limits } from '#actors/limits/limits.ts'
import type { StoredDeadLetter } from '#actors/ports/journal.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { HostLogger } from '#runtime/core/util/default-logger.ts'
import type { AnyDefinition, HistoryEntry } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { unpackInto } from '#test/released/archives.ts'
import { temporaryDirectory } from './journal-files.ts'

/** Activities of these tests answer at once or hang. */
const activityWaitMs = 100

/** A virtual-time runtime that exposes its engine. */
export async function engineFixture(
  actors: readonly AnyDefinition[],
  limits: Partial<Limits> = {},
  logger: HostLogger = silent,
): Promise<VirtualTimeRuntime> {
  return new VirtualTimeRuntime({ actors, limits, activityWaitMs, logger })
}

/**
 * The same on a data directory from an archive in `test/released/formats`, with the clock `laterMs` after its usual
 * start.
 */
export async function releasedFixture(
  archive: string,
  actors: readonly AnyDefinition[],
  laterMs: number,
): Promise<VirtualTimeRuntime> {
  const runtime = await engineFixture(actors)
  const [empty, { path }] = [runtime.directory, temporaryDirectory()]
  unpackInto(path, `formats/${archive}`)
  Object.assign(runtime, { directory: path })
  await crashFor(runtime, laterMs)
  rmSync(empty, { recursive: true })
  return runtime
}

/** Most failures in these tests are intended, so nothing is logged. */
const silent: HostLogger = { warn() {}, error() {} }

/** A logger that collects the messages of warnings and errors for the test to inspect. */
export function listeningLogger(): HostLogger & { readonly logged: string[] } {
  const logged: string[] = []
  const log = (_: object, message: string) => void logged.push(message)
  return { logged, warn: log, error: log }
}

export function deadLetters(rt: VirtualTimeRuntime): readonly StoredDeadLetter[] {
  return rt.engine.shard.journal.deadLetters(undefined, 1_000)
}

/** The message of the bug for which the actor is suspended, if it is. */
export function suspendedBy(rt: VirtualTimeRuntime, address: string): string | undefined {
  return rt.engine.shard.journal.read(address)?.record.quarantine?.suspension?.error.message
}

/** A step that fails without a waiting sender leaves a dead letter or a suspended actor. */
export function assertNoFailedSteps(rt: VirtualTimeRuntime): void {
  const quarantined = rt.engine.shard.journal.list({ quarantined: true, limit: 1_000 })
  assert.deepEqual(
    [...deadLetters(rt), ...quarantined.flatMap(({ address }) => suspendedBy(rt, address) ?? [])],
    [],
  )
}

/** The stack of the last error in an actor's history: that of a failed step, or of a suspension. */
export function lastStack(rt: VirtualTimeRuntime, address: string): string {
  const errors = entriesAt(rt, address).map(({ command, error }) =>
    command.kind === 'operator' && command.order.type === 'suspend' ? command.order.error : error,
  )
  return errors.findLast(error => error !== undefined)?.stack ?? ''
}

let unawaitedCount = 0

/** Submits an event for which no sender waits, so that it is a dead letter if its step fails. */
export function sendUnawaited(
  { shard }: Pick<VirtualTimeRuntime['engine'], 'shard'>,
  target: string,
  event: AnyEventObject,
  commandId = `unawaited-${++unawaitedCount}`,
): Promise<unknown> {
  const command = { kind: 'message', commandId, target, event } as const
  return new Promise(respond => shard.inbox.offer({ command, bytes: 1, wantsNoReply: true, respond }))
}

/** Asserts that replaying each actor's entries gives its committed record. Returns the number of entries replayed. */
export function assertReplays(rt: VirtualTimeRuntime): number {
  const { bindings, service, shard } = rt.engine
  const { differences, entries } = verifyJournal(shard.journal, bindings, service.limits)
  assert.deepEqual(differences, [])
  return entries
}

/** Crashes the runtime, advances the clock by `downMs`, and restarts it. */
export async function crashFor(rt: VirtualTimeRuntime, downMs: number): Promise<void> {
  rt.engine.shard.host.kill()
  rt.clock.moveTo(rt.clock.now() + downMs)
  await rt.crash()
}

/** Retries the failed actors of a type, as an operator does. Resolves with the counts of the batch. */
export async function retryFailed(
  rt: VirtualTimeRuntime,
  type: string,
): Promise<{ applied: number; failed: number }> {
  const { problems } = await rt.engine.service.api.problems({})
  const problem = problems.find(one => one.kind === 'failed' && one.type === type)?.id
  const body = JSON.stringify({ input: { query: { type, problem }, order: { retry: true } } })
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
  const response = await rt.fetch(
    new Request('http://localhost/actors/perdure:batch/retry/start?until=done', init),
  )
  const { applied, failed } = ((await response.json()) as { snapshot: { context: Record<string, number> } })
    .snapshot.context
  return { applied: applied!, failed: failed! }
}

/** All of an actor's history. */
export async function historyOf(handle: { history(): AsyncIterable<HistoryEntry> }): Promise<HistoryEntry[]> {
  const entries: HistoryEntry[] = []
  for await (const entry of handle.history()) entries.push(entry)
  return entries
}

/** An actor's journal entries by address. Also works for children, which have no handle. */
export function entriesAt(rt: VirtualTimeRuntime, address: string) {
  return rt.engine.shard.journal.entries(address, 0, 1_000)
}

/** A promise and the function that resolves it. */
export function gate<Value = void>() {
  let open = (_: Value) => {}
  const opened = new Promise<Value>(resolve => {
    open = resolve
  })
  return { open, opened }
}
