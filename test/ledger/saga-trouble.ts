/** What happens to sagas in particular: refused refunds, downtime, and an operator who settles their paused calls. */

import { stepsOf } from './actors/programs.ts'
import { SAGA_CALL } from './actors/sagas.ts'
import type { VirtualHost } from './hosts.ts'
import { receiptOf } from './outside.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

const DOWN_MS = 30 * 3_600_000

interface Member {
  readonly address: string
  readonly seq?: number
  readonly calls?: readonly { readonly call: string }[]
}

async function membersOf(scene: Scene, kind: string, activity: string): Promise<Member[]> {
  const { problems } = await scene.http<{ problems: { id: string; kind: string; activity?: string }[] }>(
    '/problems',
  )
  const members: Member[] = []
  for (const { id } of problems.filter(one => one.kind === kind && one.activity?.startsWith(activity))) {
    const route = `/problems/${encodeURIComponent(id)}/members?withCalls=true`
    members.push(...(await scene.http<{ members: Member[] }>(route)).members)
  }
  return members
}

/** Resolves with whether it was accepted. The actor may have moved on since it was listed. */
async function post(
  { host }: Scene,
  address: string,
  verb: string,
  query: object,
  body: object,
): Promise<boolean> {
  const [type, key, ...child] = address.split('/')
  const search = new URLSearchParams({ ...query, ...(child.length > 0 && { child: child.join('/') }) })
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const request = new Request(`http://localhost/actors/${type}/${key}/${verb}?${search}`, init)
  return (await host.awaited(host.client.fetch(request))).ok
}

/** Settles a call as done if the gateway has carried it out, and otherwise as given. Resolves with what was accepted. */
export async function settleSagaCalls(scene: Scene, otherwise: 'sameKey' | 'failed'): Promise<string[]> {
  const settled: string[] = []
  for (const { address, calls = [] } of await membersOf(scene, 'paused', SAGA_CALL))
    for (const { call } of calls) {
      const step = call.slice(SAGA_CALL.length)
      const isDone = scene.outside.calls.some(one => one.step === step && one.isDone)
      const outcome = isDone ? { as: 'done', result: receiptOf(step) } : { as: otherwise }
      if (await post(scene, address, 'settle', {}, { call, reason: 'by the plan', ...outcome }))
        settled.push(`${step} as ${outcome.as}`)
    }
  return settled
}

export const sagaRows = {
  refundsDown: {
    weight: 1,
    async run({ outside }, { actor }) {
      const refunds = stepsOf(actor.program).filter(step => step.endsWith('.refund'))
      for (const step of refunds) outside.inject(step, 'down')
      return refunds.length > 0 ? `for ${refunds.join(', ')} the gateway is down` : undefined
    },
  },
  settleSagas: {
    weight: 1,
    async run(scene, { pick }) {
      await scene.withoutConsumers(() => scene.host.pass(20 * 60_000))
      const settled = await settleSagaCalls(scene, pick(['sameKey', 'failed'] as const)!)
      return `20 min pass, and an operator settles ${settled.join(', ') || 'nothing'}`
    },
  },
  retryCompensations: {
    weight: 1,
    async run(scene) {
      const retried = []
      for (const { address } of await membersOf(scene, 'failed', '(undo)'))
        if (await post(scene, address, 'retry', { resume: true }, {})) retried.push(address)
      return retried.length > 0
        ? `an operator retries the compensations of the living ${retried.join(', ')}`
        : undefined
    },
  },
  downForADay: {
    weight: 0.5,
    hosts: ['virtual'],
    async run(scene) {
      // The clients' ids must still be remembered at the end.
      if (scene.passedMs > 3 * DOWN_MS) return undefined
      scene.passedMs += DOWN_MS
      await scene.withoutConsumers(() => (scene.host as VirtualHost).crashFor(DOWN_MS))
      return 'the process is down for 30 h'
    },
  },
} satisfies Record<string, Row>
