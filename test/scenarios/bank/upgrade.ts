/** Takes the bank from a built checkout of a release to this one, with payments under way: part of `npm run test:upgrade -- DIR`. */
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { withCluster } from '#runtime/tools/cli/sources/source.ts'
import { until } from '#test/support/until.ts'
import { audit } from './audit.ts'
import { Business } from './business.ts'
import { clusterHost } from './hosts.ts'

/** @param release URL of its main module */
export async function upgradeBank(release: string): Promise<void> {
  await using host = await clusterHost(release)
  const business = new Business(host, 1)
  await business.plainRound()
  // So messages and calls wait in the clerks' mailboxes during the upgrade.
  host.setDown('archive', true)
  for (const name of host.names) {
    await business.plainRound()
    await Promise.all([host.replace(name, 'SIGTERM'), business.plainRound()])
  }
  const tables = () => withCluster({ nats: host.servers }, cluster => cluster.tables())
  await until(async () => (await tables()).format?.written === CURRENT_FORMAT || undefined)
  await business.troubledRounds(5)
  console.log(
    `the bank has all of its ${business.payments.length} payments:`,
    await audit(host, business.payments),
  )
}
