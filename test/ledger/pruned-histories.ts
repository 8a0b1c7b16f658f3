/** The account's `keep` prunes entries that an edit has outdated, and no event that it has acknowledged gets lost. */
import { PerdureError } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { ACCOUNT } from './actors/parts.ts'
import { make, newRequest } from './clients.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

type Act = (scene: Scene) => Promise<string | undefined>

/** Enough for a snapshot, and for the three entries after it that the account keeps. */
const EVENTS = 12

/** It needs a data directory with retention, and no consumer group, so it is never drawn: its test adds it to a plan. */
export function prunedAcrossEditRow(edit: Act, crash: Act): Row {
  const run: Row['run'] = async scene => {
    const { host } = scene
    const account = scene.actors.find(({ key }) => key === ACCOUNT)!
    const sendAll = async () => {
      for (let n = 0; n < EVENTS; n++) await make(scene, newRequest(scene, account, 'send'))
    }
    await sendAll()
    const editedAt = (await scene.stateOf(account))?.seq ?? 0
    const edited = await edit(scene)
    await sendAll()
    // A start begins a pass of the pruner at once.
    const trouble = await crash(scene)
    const isPruned = () =>
      host.awaited(scene.stateOf(account, editedAt - 1)).then(
        () => undefined,
        error => (error instanceof PerdureError && error.code === 'NotFound') || undefined,
      )
    await until(isPruned)
    return `${edited}; ${trouble}, and the account's entries from before the edit are pruned`
  }
  return { weight: 0, hosts: [], run }
}
