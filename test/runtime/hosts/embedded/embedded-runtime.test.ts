/** The checks of definitions at startup: version, structure and code. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, suite, test } from 'node:test'
import { assign, setup } from 'xstate'
import { type AnyDefinition, defineMachine } from '#runtime/index.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

suite('versions', () => {
  let path: string
  const warnings: string[] = []
  const logger = { warn: (_: object, message: string) => warnings.push(message), error: () => {} }
  const run = (...actors: AnyDefinition[]) => createRuntime({ actors, path, logger, acceptEphemeral: true })

  beforeEach(() => {
    path = mkdtempSync(join(tmpdir(), 'perdure-versions-'))
    warnings.length = 0
  })
  afterEach(() => rmSync(path, { recursive: true, force: true }))

  const base = setup({ types: { context: {} as { n: number }, events: {} as { type: 'GO' } } })
  const plusOne = base.createMachine({
    id: 'counter',
    context: { n: 0 },
    on: { GO: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  })
  const plusTen = base.createMachine({
    id: 'counter',
    context: { n: 0 },
    on: { GO: { actions: assign({ n: ({ context }) => context.n + 10 }) } },
  })
  const of = (machine: typeof plusOne, version: string, previous: AnyDefinition[] = []) =>
    defineMachine({ machine, version, previous, create: () => undefined })

  test('in production a definition without a version is refused', async t => {
    const before = process.env.NODE_ENV
    t.after(() => {
      if (before === undefined) delete process.env.NODE_ENV
      else process.env.NODE_ENV = before
    })
    const nameless = defineMachine({ machine: plusOne, create: () => undefined })
    await (await run(nameless)).stop()
    process.env.NODE_ENV = 'production'
    await assert.rejects(run(nameless), {
      code: 'InvalidDefinition',
      message: /counter has no version.*'version'/,
    })
    await (await run(of(plusOne, '1'))).stop()
  })

  test('changed code with the same structure is accepted', async () => {
    await (await run(of(plusOne, '1'))).stop()
    const changed = of(plusTen, '1')
    const runtime = await run(changed)
    assert.equal((await runtime.actor(changed, 'a').ask({ type: 'GO' })).snapshot.context.n, 10)
    await runtime.stop()
    assert.deepEqual(warnings, [])
  })

  test('existing actors stay on their version, and new actors use the new version', async () => {
    const first = of(plusOne, '1')
    const before = await run(first)
    await before.actor(first, 'old').send({ type: 'GO' })
    await before.stop()

    const second = of(plusTen, '2', [first])
    const after = await run(second)
    const old = await after.actor(second, 'old').ask({ type: 'GO' })
    const young = await after.actor(second, 'young').ask({ type: 'GO' })
    assert.deepEqual([old.snapshot.version, old.snapshot.context.n], ['1', 2])
    assert.deepEqual([young.snapshot.version, young.snapshot.context.n], ['2', 10])
    await after.stop()

    const forgetful = of(plusTen, '2')
    const without = await run(forgetful)
    await assert.rejects(without.actor(forgetful, 'old').ask({ type: 'GO' }), {
      code: 'Unavailable',
      retryable: false,
      message: /counter\/old.*counter@1.*'previous'/,
    })
    await without.stop()
  })
})
