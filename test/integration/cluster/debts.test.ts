import { test } from 'node:test'
import { connect } from '#runtime/index.ts'
import { DEBTORS, debtsContract } from '#test/contracts/debts.contract.ts'
import { keptLines } from '#test/support/debtors.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { memberLimits, testLimits } from '#test/support/timeouts.ts'

test('the debts of a cluster', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const { url: servers } = await serverFor(t)
  const logger = keptLines()
  const limits = { ...memberLimits, leaveMsMax: 100 }
  await using runtime = await startRuntime({
    ...DEBTORS,
    path,
    cluster: { servers, shards: 3 },
    logger,
    limits,
  })
  await using client = await connect({ actors: DEBTORS.actors, servers, limits: testLimits })
  await debtsContract(t, runtime, client, logger)
})
