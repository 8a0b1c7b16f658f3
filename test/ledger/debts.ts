/**
 * An operator ends a payroll whose bank has lost its responses. Each transfer that has left the bank is named as dropped, and so is
 * each refund that will not run and each acknowledged event.
 */
import type { Debt } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import type { Scene } from './scene.ts'

export const DROPPING = ['cancel', 'terminate', 'erase'] as const

export async function dropDebts(scene: Scene, operation: (typeof DROPPING)[number]): Promise<string> {
  const { host, findings, outside } = scene
  const key = scene.newId('payroll')
  const handle = host.client.actor(host.definitions.payroll, key)
  const paid = () => outside.bank.effects.filter(name => name.startsWith(`${key} `))
  await host.awaited(outside.repair(host.client))
  outside.bank.fault = 'loses its responses'
  await host.awaited(handle.start({ refunds: operation !== 'cancel', isParallel: true }))
  await host.awaited(handle.send({ type: 'NOTE' }))
  await host.settle()
  const inDoubt = paid()
  const { debts } = await until(() => scene.http<{ debts: Debt[] }>(`/actors/payroll/${key}/debts`))
  await host.awaited(
    host.retried<unknown>(() => (operation === 'erase' ? handle.erase() : handle[operation]('by the plan'))),
  )
  outside.bank.fault = 'none'

  // The reply to a repeated request names nothing, so the audit log is judged.
  const { records } = await until(() =>
    scene.http<{ records: { detail?: string }[] }>(`/audit?type=payroll&key=${key}`),
  )
  const named = records.map(({ detail }) => detail).join()
  for (const name of inDoubt)
    if (!debts.some(({ call }) => `${key} ${call}` === name))
      findings.push(`promise 4: ${name} has left the bank, and is no debt`)
  if (
    named.split('a call').length - 1 < inDoubt.length ||
    named.includes('2 compensations') === (operation === 'cancel')
  )
    findings.push(`promise 4: the bank has ${inDoubt}, but ${operation} has named: ${named}`)
  if (!named.includes('1 event')) findings.push(`promise 1: the note of ${key} is dropped without a word`)
  return `${operation} ${key}, with ${inDoubt.length} in doubt`
}
