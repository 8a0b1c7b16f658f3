import { test } from 'node:test'
import { connect } from '../../../runtime/index.js'
import { DEBTORS, debtsContract } from '../../contracts/debts.contract.js'
import { keptLines } from '../../support/debtors.js'
import { temporaryDirectory } from '../../support/journal-files.js'
import { startRuntime } from '../../support/members.js'
import { serverFor } from '../../support/nats/nats-fixture.js'
import { memberLimits, testLimits } from '../../support/timeouts.js'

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
