/**
 * A premium waits, with a delayed payment, while an edit adds a fee to its context. Through a crash, it pays with that
 * fee and with its tip converted once. An event that would make its amount NaN is refused.
 */
import { FEE } from './actors/premium.ts'
import type { Row } from './rows.ts'

const DELAY_MS = 3_000

export function editedFieldsRow(edit: Row['run'], crash: Row['run']): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, findings } = scene
    if (host.code.isEdited) return undefined
    const key = scene.newId('premium')
    const handle = () => host.client.actor(host.definitions.premium, key)
    const paid = async () => Object(await host.awaited(handle().getSnapshot())).context.paid
    await host.awaited(handle().start({ cents: 900 }))
    const raised = await host.awaited(handle().send({ type: 'RAISE' })).then(
      () => true,
      () => false,
    )
    if (raised) findings.push(`promise 1: ${key} has taken an event that makes its amount NaN`)
    await host.awaited(handle().send({ type: 'PAY', tip: 1 }, { delayMs: DELAY_MS }))
    await edit(scene, draw)
    const trouble = await crash(scene, draw)
    await host.awaited(handle().waitFor(state => Object(state).context.paid !== undefined))
    // The delayed payment may have come before the edit, so only the second one must have the fee.
    const first = await paid()
    await host.awaited(handle().send({ type: 'PAY', tip: 1 }))
    const second = await paid()
    const expected = 1_000 + (host.code.isEdited ? FEE : 0)
    if (![1_000, expected].includes(first) || second !== expected)
      findings.push(`promise 1: ${key} has paid ${first} and ${second}, instead of ${expected}`)
    await host.awaited(handle().terminate('it is paid'))
    return `premium/${key} waits through an edit, ${trouble}, and it pays ${second}`
  }
  // The row waits in real time, so it is never drawn: its test adds it to a plan.
  return { weight: 0, hosts: ['directory', 'cluster'], run }
}
