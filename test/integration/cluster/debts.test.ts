import { test } from 'node:test'
import { connect } from '#runtime/index.js'
import { DEBTORS, debtsContract } from '#test/contracts/debts.contract.js'
import { keptLines } from '#test/support/debtors.js'
import { temporaryDirectory } from '#test/support/journal-files.js'
import { startRuntime } from '#test/support/members.js'
import { serverFor } from '#test/support/nats/nats-fixture.js'
import { memberLimits, testLimits } from '#test/support/timeouts.js'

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
