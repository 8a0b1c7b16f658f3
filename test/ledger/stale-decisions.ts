/**
 * Two operators look at a transfer that keeps failing, and each decides on a new key. The bank carries out the first
 * one's attempt, but its response is lost, and the process crashes. The second decision must be refused, and so must a
 * termination by an operator who has not seen the first.
 */
import { until } from '#test/support/until.ts'
import type { Row } from './rows.ts'

interface Seen {
  readonly seq: number
  readonly at: number
  readonly pending?: readonly { id: string; state: string; since: number; seen: string }[]
}

export function staleDecisionRow(crash: Row['run']): Row {
  return {
    weight: 0.5,
    async run(scene, draw) {
      const { host, outside, findings } = scene
      const key = scene.newId('payroll')
      const route = `/actors/payroll/${key}`
      const handle = () => host.client.actor(host.definitions.payroll, key)
      const isAccepted = (verb: string, seen: string, body: object) => {
        const init = {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(body),
        }
        const url = `http://localhost${route}/${verb}?${new URLSearchParams({ seen, commandId: scene.newId('d') })}`
        const response = until(async () => {
          const { status } = await host.client.fetch(new Request(url, init))
          return status < 500 ? status : undefined
        })
        return host.awaited(response).then(status => status === 200)
      }
      await host.awaited(outside.repair(host.client))
      outside.bank.fault = 'down'
      await host.awaited(handle().start({ refunds: false, isParallel: false }))
      await host.settle()
      const { actor } = await until(() => scene.http<{ actor: Seen }>(route))
      const { id: call, since, seen } = actor.pending![0]!
      const giveNewKey = () =>
        isAccepted('settle', seen, { call, since, as: 'newKey', reason: 'the bank has none' })

      outside.bank.fault = 'loses its responses'
      const isFirstAccepted = await giveNewKey()
      await host.settle()
      const crashed = await crash(scene, draw)
      const isSecondAccepted = await giveNewKey()
      if (
        isFirstAccepted &&
        (await isAccepted('terminate', `${actor.seq}@${actor.at}`, { reason: 'it is stuck' }))
      )
        findings.push(`promise 2: ${key} was terminated by an operator who had not seen its settlement`)
      await host.settle()
      if (outside.bank.effects.filter(name => name === `${key} wage`).length > 1)
        findings.push(`promise 2: the wage of ${key} has taken effect twice`)

      outside.bank.fault = 'none'
      await host.awaited(host.retried(() => handle().terminate('by the plan')))
      const outcomes = [isFirstAccepted, isSecondAccepted].map(is => (is ? 'accepted' : 'refused'))
      return `two new keys for the wage of ${key} are ${outcomes.join(' and ')}, with ${crashed} between them`
    },
  }
}
