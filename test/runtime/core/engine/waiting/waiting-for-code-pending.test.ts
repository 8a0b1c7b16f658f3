import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { openJournal } from '#journal/index.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { type AnyDefinition, defineMachine } from '#runtime/index.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

const child = setup({}).createMachine({
  id: 'child',
  initial: 'born',
  states: { born: { type: 'final' } },
})
const machine = setup({ types: { events: {} as { type: 'GO' } }, actors: { child } }).createMachine({
  id: 'family',
  initial: 'idle',
  states: {
    idle: { on: { GO: 'waiting' } },
    waiting: { invoke: { src: 'child', onDone: 'told' } },
    told: {},
  },
})
const version = (name: string, previous: AnyDefinition[] = []) =>
  defineMachine({ machine, version: name, previous, create: () => undefined })

test('a pending command survives a runtime that lacks the version of its actor', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-held-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  const warnings: string[] = []
  const logger = { warn: (_: object, message: string) => warnings.push(message), error: () => {} }
  const first = version('1')
  const killed = new EmbeddedRuntime({
    actors: [first],
    clock: new SystemClock(),
    // One step per commit, so the child's start stays pending.
    limits: { ...limits, commitCommandsMax: 1 },
    logger,
    mintId: () => 'go',
    openJournal: () => openJournal({ path, holder: { pid: 1, host: 'here', program: 'test', since: 0 } }),
    onCommitted: () => {
      if (killed.shard.host.waiting.pending.some(one => one.kind === 'operator')) killed.shard.host.kill()
    },
  })
  await killed.actor(first, 'f').send({ type: 'GO' })
  assert.equal(killed.shard.journal.pending().length, 1)
  killed.shard.journal.close()

  const second = version('2')
  const without = await createRuntime({ actors: [second], path, logger })
  await without.actor(second, 'another').ask({ type: 'GO' }, { until: s => s.value === 'told' })
  // The deploy pass suspends the actor whose version is missing.
  await until(() => warnings[1])
  await without.stop()
  assert.deepEqual(warnings, [
    "commands wait for a version that is not registered: list it under 'previous' in the definition",
    'an actor is suspended until its code is fixed',
  ])

  const both = version('2', [first])
  const runtime = await createRuntime({ actors: [both], path, logger })
  await runtime.actor(both, 'f').waitFor(s => s.value === 'told')
  await runtime.stop()
  assert.equal(warnings.length, 2, 'with both versions there is nothing to warn of')
  const journal = openJournal({ path, readOnly: true })
  assert.deepEqual([journal.pending(), journal.deadLetters(undefined, 10)], [[], []])
  journal.close()
})
