/** The row of a move by `backup --retire` and `restore --move`. Unlike a restore, it excuses no loss and no repeat. */
import type { ClusterHost, DirectoryHost } from './hosts.ts'
import type { Row } from './rows.ts'

/**
 * It takes several processes, so it is never drawn: test/integration/cluster/move-ledger.test.ts adds it to its plans.
 */
export const moveRow: Row = {
  weight: 0,
  hosts: [],
  async run(scene) {
    const { host, outside } = scene
    // A cluster waits for its attempts.
    if (host.kind === 'cluster') await host.awaited(outside.repair(host.client))
    await scene.withoutConsumers(() => (host as DirectoryHost | ClusterHost).move())
    return 'an operator retires the original, and moves its actors'
  },
}
