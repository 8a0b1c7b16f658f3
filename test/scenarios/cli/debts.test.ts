/** What the command line says about debts, with a runtime and without one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime } from '#runtime/index.ts'
import { inShort, keptLines, owingWithdrawal, withdrawal } from '#test/support/debtors.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { perdure } from './in-process.ts'

test('commands show debts, and warn of those that they drop', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  {
    await using runtime = await createRuntime({
      actors: [withdrawal],
      path,
      logger: keptLines(),
      limits: testLimits,
    })
    for (const key of 'abcd') await owingWithdrawal(runtime, key)
    assert.match(
      (await perdure(path, 'why', 'withdrawal/a')).stdout,
      /its input is {"cents":8517.*done --result JSON/s,
    )
    assert.match(
      (await perdure(path, 'get', 'withdrawal/a')).stdout,
      /input +transfer: {"cents":8517.*the key is Perdure's.*owes +1 compensation.*owes +2 events 'CREDIT'.*owes +a call of 'transfer'.*--result/s,
    )
    const failed = runtime.actor(withdrawal, 'd')
    await failed.settle('transfer', { as: 'failed', reason: 'declined' })
    await assert.rejects(failed.output())
    const held = await perdure(path, 'cancel', 'withdrawal/d', 'stuck')
    assert.equal(held.code, 0)
    assert.match(held.stdout, /is held until the actor continues/)
    assert.match(held.stderr, /warning: withdrawal\/d has failed/)
    const canceled = await perdure(path, 'cancel', 'withdrawal/a', 'stuck')
    assert.equal(canceled.code, 0)
    assert.match(canceled.stderr, /warning: dropped a call of 'transfer' that may have taken effect/)
    assert.match(
      (await perdure(path, 'settle', 'withdrawal/b', 'transfer', 'done', 'paid')).stderr,
      /without a result/,
    )
  }
  const { debts } = JSON.parse((await perdure(path, 'get', 'withdrawal/c', '--json')).stdout)
  assert.deepEqual(inShort(debts), ['event CREDIT 2', 'call transfer'])
  assert.match(
    (await perdure(path, 'erase', 'withdrawal/c')).stderr,
    /any compensations.*2 events.*'transfer'/s,
  )
  for (const verb of ['pause', 'resume']) await perdure(path, verb)
  assert.match(
    (await perdure(path, 'audit')).stdout,
    /resume the runtime by .*\n.*pause the runtime by .*\n.*erase withdrawal\/\(erased\) \(dropped .* a call that may/,
  )
})
