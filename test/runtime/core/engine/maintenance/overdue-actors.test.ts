/** Ended actors that a removed version or a dead letter keeps beyond the `retainMs` of their type. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keptActorsText } from '#runtime/core/views/kept-actors.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { deadLetters, engineFixture, sendUnawaited } from '#test/support/engine-fixture.ts'

/** With a sweep each minute, these months would take minutes. */
const FEW_SWEEPS = { retentionSweepMs: 12 * 3_600_000 }

const invoiceOf = (version: string, retainMs?: `${number}d`) =>
  defineWorkflow({ type: 'invoice', version, retainMs, *run() {} })

test("the actors of a removed version keep its retainMs, and the other versions' actors keep theirs", async () => {
  const [long, short] = [invoiceOf('1', '100d'), invoiceOf('2', '10d')]
  await using runtime = await engineFixture([long], FEW_SWEEPS)
  await runtime.actor(long, 'old').start()
  await runtime.deploy({ actors: [short] })
  await runtime.actor(short, 'new').start()
  await runtime.advance('99d')
  assert.equal(await runtime.count(short, { version: '1' }), 1)
  assert.equal(await runtime.count(short, { version: '2' }), 0)
  assert.equal((await runtime.engine.api.problems()).keptActors, undefined)
  await runtime.advance('2d')
  assert.equal(await runtime.count(short), 0)
})

test('a removed version with a shorter retainMs follows the listed version', async () => {
  const [short, long] = [invoiceOf('1', '10d'), invoiceOf('2', '100d')]
  await using runtime = await engineFixture([short], FEW_SWEEPS)
  await runtime.actor(short, 'old').start()
  await runtime.deploy({ actors: [long] })
  await runtime.advance('99d')
  assert.equal(await runtime.count(long), 1)
  await runtime.advance('2d')
  assert.equal(await runtime.count(long), 0)
})

test('the actors of a removed version without retainMs are kept, and are a problem once they are overdue', async () => {
  const [unlimited, short] = [invoiceOf('1'), invoiceOf('2', '10d')]
  await using runtime = await engineFixture([unlimited], FEW_SWEEPS)
  const kept = async () => (await runtime.engine.api.problems()).keptActors
  await runtime.actor(unlimited, 'old').start()
  await runtime.deploy({ actors: [short] })
  await runtime.advance('9d')
  assert.equal(await kept(), undefined)
  await runtime.advance('100d')
  assert.deepEqual(await kept(), [{ type: 'invoice', version: '1', count: 1, example: 'invoice/old' }])
  assert.match(keptActorsText((await kept())![0]!), /perdure list invoice --version 1 .*perdure erase/)
  await runtime.actor(short, 'old').erase()
  assert.equal(await kept(), undefined)
})

test('a dead letter keeps its ended actor, which is a problem until the letter is dropped', async () => {
  const invoice = invoiceOf('1', '10d')
  await using runtime = await engineFixture([invoice], FEW_SWEEPS)
  const kept = async () => (await runtime.engine.api.problems()).keptActors
  for (const key of ['paid-late', 'other']) await runtime.actor(invoice, key).start()
  await sendUnawaited(runtime.engine, 'invoice/paid-late', { type: 'PAID' })
  await runtime.advance('9d')
  assert.equal(await kept(), undefined)
  await runtime.advance('50d')
  assert.equal(await runtime.count(invoice), 1)
  assert.deepEqual(await kept(), [{ type: 'invoice', count: 1, example: 'invoice/paid-late' }])
  await runtime.engine.deadLetters.drop(deadLetters(runtime)[0]!.id)
  assert.equal(await kept(), undefined)
  await runtime.advance('1d')
  assert.equal(await runtime.count(invoice), 0)
})
