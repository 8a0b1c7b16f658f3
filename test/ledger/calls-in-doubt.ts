/**
 * A payroll without refunds is canceled, or runs out of attempts, while its bank loses its responses. The process then
 * crashes. Each transfer that has left the bank must stay listed as in doubt, until the operator closes it.
 */
import type { Problem } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

type ProblemMember = Problem['example']

export function callsInDoubtRow(crash: Row['run'], ending: 'is canceled' | 'runs out of attempts'): Row {
  return {
    weight: 0.5,
    async run(scene, draw) {
      const { host, outside, findings } = scene
      const key = scene.newId('payroll')
      const handle = host.client.actor(host.definitions.payroll, key)
      await host.awaited(outside.repair(host.client))
      outside.bank.fault = 'loses its responses'
      const isAdvance = ending === 'runs out of attempts'
      await host.awaited(handle.start({ refunds: false, isParallel: true, isAdvance }))
      await host.settle()
      if (isAdvance) await host.awaited(host.retried(() => handle.waitFor('done')))
      else await host.awaited(host.retried(() => handle.cancel('by the plan')))
      await host.settle()
      outside.bank.fault = 'none'
      const crashed = await crash(scene, draw)

      const listed = await callsOf(scene, key)
      for (const name of outside.bank.effects.filter(name => name.startsWith(`${key} `)))
        if (!listed.some(({ inDoubt }) => `${key} ${inDoubt!.input}` === name))
          findings.push(`promise 4: ${name} has left the bank, and is not listed as in doubt`)
      if (listed.some(({ inDoubt }) => inDoubt!.input === 'quote'))
        findings.push(`the harmless quote of ${key} is listed as in doubt`)
      for (const { inDoubt } of listed) {
        const body = JSON.stringify({ call: inDoubt!.call, reason: 'by the plan' })
        const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
        const route = `http://localhost/actors/payroll/${key}/close-call`
        await host.awaited(
          until(async () => (await host.client.fetch(new Request(route, init))).status < 500 || undefined),
        )
      }
      if ((await callsOf(scene, key)).length > 0)
        findings.push(`promise 4: a closed call of ${key} is still listed`)
      return `${key} ${ending} with ${listed.length} in doubt, which are closed after ${crashed}`
    },
  }
}

async function callsOf(scene: Scene, key: string): Promise<ProblemMember[]> {
  const { problems } = await until(() => scene.http<{ problems: Problem[] }>('/problems?type=payroll'))
  const calls: ProblemMember[] = []
  for (const { id } of problems.filter(({ kind }) => kind === 'inDoubt'))
    calls.push(
      ...(await until(() => scene.http<{ members: ProblemMember[] }>(`/problems/${id}/members`))).members,
    )
  return calls.filter(({ address }) => address === `payroll/${key}`)
}
