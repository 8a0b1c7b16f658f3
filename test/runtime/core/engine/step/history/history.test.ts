/** Histories whose start entries name no version, as the first releases wrote them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, emit, setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { offlineApi } from '#runtime/api/verbs/offline-api.ts'
import { sequentialIds } from '#runtime/compose.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { withStartVersion } from '#runtime/core/engine/step/history/legacy.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { type AnyDefinition, defineMachine } from '#runtime/index.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const base = setup({
  types: {
    context: {} as { n: number },
    events: {} as { type: 'GO' },
    emitted: {} as { type: 'WENT'; n: number },
  },
})
const counting = (from: number, step: number) =>
  base.createMachine({
    id: 'counter',
    context: { n: from },
    on: {
      GO: {
        actions: [
          assign({ n: ({ context }) => context.n + step }),
          emit(({ context }) => ({ type: 'WENT', n: context.n })),
        ],
      },
    },
  })
const first = defineMachine({ machine: counting(0, 1), version: '1', create: () => undefined })
const second = defineMachine({
  machine: counting(1_000, 10),
  version: '2',
  previous: [first],
  create: () => undefined,
})

test('every reader replays a start entry without a version with the version of the record', async () => {
  const journal = new MemoryJournal()
  const before = runtimeOn(withoutVersions(journal), [first])
  const old = before.actor(first, 'c')
  for (let times = 0; times < 3; times++) await old.send({ type: 'GO' })
  await before.stop()
  const [birth] = journal.entries('counter/c', 0, 1)
  assert.ok(birth?.command.kind === 'start' && birth.command.version === undefined)

  const runtime = runtimeOn(journal, [second])
  const handle = runtime.actor(second, 'c')
  for (const [seq, n] of [0, 1, 2, 3].entries())
    assert.equal((await handle.getSnapshot({ atSeq: seq + 1 }))?.context.n, n)
  const seen: number[] = []
  for await (const snapshot of handle.changes({ afterSeq: 0 })) if (seen.push(snapshot.context.n) === 4) break
  assert.deepEqual(seen, [0, 1, 2, 3])
  await runtime.stop()

  const bindings = new Bindings([second])
  assert.deepEqual(verifyJournal(journal, bindings, limits).differences, [])
  const api = offlineApi({ journal, path: '', clock: new SystemClock(), limits, perdure: '0', bindings })
  const { events } = await api.published({ address: 'counter/c' })
  assert.deepEqual(
    events.map(one => one.event.n),
    [1, 2, 3],
  )
  assert.throws(() => withStartVersion(birth, { read: () => undefined }), {
    code: 'Unavailable',
    message: /counter\/c: entry 1 cannot be replayed: this start entry names no version, and no record/,
  })
})

function runtimeOn(journal: Journal, actors: readonly AnyDefinition[]): EmbeddedRuntime {
  return new EmbeddedRuntime({
    actors,
    clock: new SystemClock(),
    limits,
    logger: listeningLogger(),
    mintId: sequentialIds('c'),
    openJournal: () => journal,
  })
}

/** A journal that stores start commands without their version, as the first releases did. */
function withoutVersions(inner: Journal): Journal {
  return new Proxy(inner, {
    get(target, name) {
      if (name === 'close') return () => {}
      if (name === 'append') return (commit: Commit) => target.append(asOfOld(commit))
      const value: unknown = Reflect.get(target, name, target)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}

function asOfOld(commit: Commit): Commit {
  const entries = commit.entries.map(entry => {
    if (entry.command.kind !== 'start') return entry
    const { version: _, ...command } = entry.command
    return { ...entry, command }
  })
  return { ...commit, entries }
}
