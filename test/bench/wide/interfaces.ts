/** The same rows through each interface, in one process and in a cluster. The client uses the socket, or NATS. */
import { membersOf } from '#actors/contract/decide-each.ts'
import { createClient } from '#runtime/addons/web/client.ts'
import { type AnyDefinition, connect } from '#runtime/index.ts'
import { actors, desk, extraOf, payout, shelf } from './actors.ts'
import { type Group, type Survey, times, until } from './survey.ts'

const DESKS = 10
const DUE = Temporal.ZonedDateTime.from('2026-03-29T09:00[Europe/Paris]')

type Send = (
  definition: AnyDefinition,
  key: string,
  event: { type: string; value?: unknown },
) => Promise<unknown>

async function measureEvents(survey: Survey, size: number, through: string, send: Send): Promise<void> {
  const plain = `an event, by ${through}`
  const keyOf = (n: number) => `${through.replaceAll(' ', '-')}-${n % DESKS}`
  const perEvent = (name: string, work: (n: number) => Promise<unknown>) =>
    survey.measure(name, size, () => times(size, work), name === plain ? undefined : plain)
  await times(DESKS, n => survey.runtime.actor(shelf, keyOf(n)).start({ value: 0 }))
  await perEvent(plain, n => send(shelf, keyOf(n), { type: 'SET', value: n }))
  await perEvent(`an event with a zoned time, by ${through}`, n =>
    send(shelf, keyOf(n), { type: 'SET', value: DUE }),
  )
  await times(DESKS, n => send(desk, keyOf(n), { type: 'PAUSE' }))
  await perEvent(`an event that is deferred, by ${through}`, n => send(desk, keyOf(n), extraOf(n)))
}

async function measureCalls(survey: Survey, size: number): Promise<void> {
  const { runtime } = survey
  const failed = 'a run whose call has no answer'
  const [closed, posted] = ['closing a call, by the runtime', 'closing a call, by HTTP']
  const payoutOf = (n: number) => runtime.actor(payout, `p-${n}`)
  await survey.measure(failed, size, () => times(size, n => payoutOf(n).start(false, { until: 'done' })))
  const id = await survey.problem('inDoubt')
  const perCall = (name: string, count: number, work: () => Promise<unknown>, baseline = posted) =>
    survey.measure(name, count, work, baseline)
  await perCall('perdure problems show, for each call', size, () => survey.command('problems', 'show', id))
  const third = Math.floor(size / 3)
  const members = await membersOf(id, page => runtime.api.problemMembers(page))
  const callOf = (n: number) => ({ call: members[n]!.inDoubt!.call, reason: 'by the bench' })
  const close = (n: number) => runtime.api.closeCall({ address: members[n]!.address, ...callOf(n) })
  await perCall(closed, third, () => times(third, close), failed)
  const post = (n: number) => survey.request(`/actors/${members[n]!.address}/close-call`, callOf(n))
  await perCall(posted, third, () => times(third, n => post(third + n)), closed)
  const closeAll = () => survey.command('problems', 'close', id, 'by the bench', '--all')
  await perCall('perdure problems close, for each call', size - 2 * third, closeAll)
  await times(size, n => payoutOf(size + n).start(true))
  await until(async () => (await runtime.api.problems()).problems.some(({ count }) => count === size))
  const retrying = await survey.problem('retrying')
  const settleAll = () => survey.command('problems', 'settle', retrying, 'done', 'by the bench', '--all')
  await perCall('perdure problems settle, for each call', size, settleAll, failed)
}

export const interfaces: Group = {
  name: 'interfaces',
  size: 60,
  async run(survey, size) {
    const { runtime, path, servers } = survey
    await using client = await connect({ actors, ...(servers === undefined ? { path } : { servers }) })
    const web = createClient({
      url: 'http://localhost',
      fetch: (url, init) => runtime.fetch(new Request(url, init)),
    })
    await measureEvents(survey, size, 'the runtime', (of, key, event) => runtime.actor(of, key).send(event))
    await measureEvents(survey, size, 'a client', (of, key, event) => client.actor(of, key).send(event))
    await measureEvents(survey, size, 'the web client', ({ type }, key, event) =>
      web.actor(type, key).send(event),
    )
    await measureCalls(survey, 3 * size)
  },
}

export const cluster: Group = { ...interfaces, name: 'cluster', isCluster: true }
