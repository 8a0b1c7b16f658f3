/** The rows of the wide bench. A row's name says for which unit of work its time is given. */
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import { booking, gate, meter, payment, sequence, spread, ticket, ticketOf } from './actors.ts'
import { edits } from './edits.ts'
import { unexpected, waits } from './events.ts'
import { cluster, interfaces } from './interfaces.ts'
import { type Group, type Survey, take, times, until } from './survey.ts'
import { values } from './values.ts'

function startTickets({ runtime }: Survey, size: number): Promise<void> {
  return times(size, n => runtime.actor(ticket, `t-${(n * 7_919) % size}`).start(ticketOf(n)))
}

const PAGES = {
  'of a rare state': { state: 'escalated' },
  'of one customer': { where: { customer: 'c-7' } },
  'of a common value': { where: { region: 'north' } },
  'of a range': { where: { total: { gt: 100 } } },
  'by a distinct value': { orderBy: '-total' },
  'by a common value': { orderBy: '-priority' },
  'by a value, of a rare state': { orderBy: 'total', state: 'escalated' },
  'of the newest': { order: 'newest' },
  'of the newest of one customer': { order: 'newest', where: { customer: 'c-7' } },
  'of the longest': { order: 'longest' },
  'of the longest in a state': { order: 'longest', state: 'open' },
  'of several states': { state: ['open', 'escalated'], order: 'oldest' },
  'of a value in a list': { where: { agents: 'a-3' }, order: 'oldest' },
} as const

const lists: Group = {
  name: 'lists',
  size: 1_000,
  async run(survey, size) {
    await startTickets(survey, size)
    await times(25, n => survey.runtime.actor(ticket, `t-${n * 7}`).send({ type: 'ESCALATE' }))
    await times(25, n => survey.runtime.actor(ticket, `t-${n * 7 + 1}`).terminate('by the bench'))
    await survey.deploy()
    const { runtime } = survey
    const [page, all] = ['a page of 20', 'all, for each actor']
    await survey.measureCall(page, () => take(runtime.list(ticket, { limit: 20 })))
    for (const [name, query] of Object.entries(PAGES))
      await survey.measureCall(
        `a page ${name}`,
        () => take(runtime.list(ticket, { ...query, limit: 20 })),
        page,
      )
    const longest = { order: 'longest', limit: 20 } as const
    const { cursor } = await runtime.page(ticket, { ...longest, limit: size - 100 })
    await survey.measureCall(
      'a later page of the longest',
      () => runtime.page(ticket, { ...longest, cursor }),
      page,
    )
    await survey.measureCall(
      'a page with a selector',
      () => runtime.page(ticket, { limit: 20, select: 'total' }),
      page,
    )
    await survey.measureCall('counts by state', () => runtime.count(ticket, { groupBy: 'state' }), page)
    await survey.measureCall('a count of a state', () => runtime.count(ticket, { state: 'open' }), page)
    await survey.measureCall('stats', () => runtime.stats(), page)
    await survey.measureCall('problems', () => runtime.api.problems(), page)
    await survey.measure(all, size, () => take(runtime.list(ticket)))
    const byAgent = () => runtime.count(ticket, { groupBy: 'attributes.agents' })
    await survey.measure('counts by an attribute, for each actor', size, byAgent, all)
    for (const name of ['of a range', 'by a distinct value', 'by a common value', 'of the longest'] as const)
      await survey.measure(
        `all ${name}, for each actor`,
        size,
        () => take(runtime.list(ticket, PAGES[name])),
        all,
      )
  },
}

const upkeep: Group = {
  name: 'upkeep',
  size: 600,
  async run(survey, size) {
    const start = 'a start'
    await survey.measure(start, size, () => startTickets(survey, size))
    await survey.runtime.consumerGroup('mail', ticket)
    await survey.deploy()
    const { runtime, path } = survey
    const perActor = (name: string, work: () => Promise<unknown>, baseline?: string) =>
      survey.measure(`${name}, for each actor`, size, work, baseline && `${baseline}, for each actor`)
    await perActor('a compaction', () => runtime.compact())
    await perActor('an erasure', () => runtime.actor(ticket, 't-0').erase(), 'a compaction')
    async function eraseInTurn(): Promise<void> {
      for (const key of ['t-1', 't-2']) await runtime.actor(ticket, key).erase({ compact: false })
      await runtime.actor(ticket, 't-3').erase()
    }
    await perActor('three erasures in turn', eraseInTurn, 'a compaction')
    await perActor('a backup', () => runtime.backup(`${path}-backup`), 'a compaction')
    await survey.measure('mentions, for each actor', size, () => runtime.mentions(['c-77']), start)
    await perActor('perdure list', () => survey.command('list', 'ticket', '--json', '--limit', `${size}`))
    await perActor('perdure export', () => survey.command('export', 'ticket'), 'perdure list')
    async function closeAll(): Promise<void> {
      await runtime.batch('close', ticket, {}, { send: { type: 'CLOSE' } })
      await until(async () => (await runtime.count(ticket, { status: 'active' })) === 0)
    }
    await survey.measure('a batch, for each actor', size, closeAll, start)
  },
}

const history: Group = {
  name: 'history',
  size: 1_000,
  async run(survey, size) {
    const [send, read, block] = ['an event with an id', 'the history, for each entry', '1,000 events']
    const add = (n: number) => survey.runtime.actor(meter, 'm').send({ type: 'ADD' }, { id: `e-${n}` })
    await survey.measure(send, size, () => times(size, add))
    await survey.measure(block, 1, () => times(1_000, n => add(size + n)))
    await survey.restart()
    const { runtime } = survey
    const actor = runtime.actor(meter, 'm')
    await survey.measure('a repeat of an old id', 500, () => times(500, add), send)
    await survey.measure(read, size + 1_000, () => take(actor.history()))
    await survey.measure(
      'changes, for each entry',
      size,
      () => take(actor.changes({ afterSeq: 0 }), size),
      send,
    )
    await survey.measure('events, for each event', size, () => take(actor.events({ after: '0' }), size), read)
    // The last entry before a kept snapshot needs the longest replay.
    const seq = size - 1
    await survey.measureCall('a past state', () => actor.getSnapshot({ atSeq: seq }), block)
    await survey.measureCall(
      'a timeline',
      () => runtime.api.timeline({ address: actor.id, before: seq }),
      block,
    )
    await survey.measure('a fork', 1, () => actor.fork('copy', { atSeq: seq }), block)
    await survey.measure('a reset', 1, () => actor.reset({ toSeq: seq, reason: 'by the bench' }), block)
    await survey.measure('a second reset', 1, () => actor.reset({ toSeq: seq + 1, reason: 'again' }), block)
    await survey.measure('an erasure that keeps the ids, for each id', size, () => actor.erase(), send)
    const repeat = (n: number) => add(n).catch(() => {})
    await survey.measure("a repeat of an erased actor's id", 500, () => times(500, repeat), send)
  },
}

const workflows: Group = {
  name: 'workflows',
  size: 100,
  async run(survey, size) {
    const step = 'a step in a row'
    const hasEntries = (address: string, seq: number) =>
      until(() => survey.runtime.shard.journal.read(address)!.record.seq > seq)
    await survey.measure(step, size, async () => {
      await survey.runtime.actor(sequence, 's').start(size)
      await hasEntries('sequence/s', size)
    })
    for (const by of ['all', 'each'] as const) {
      const run = () => survey.runtime.actor(spread, by).start({ count: size, by }, { until: 'done' })
      await survey.measure(`a step of ${by}`, size, run, step)
    }
    await survey.runtime.actor(booking, 'b').start(size)
    await hasEntries('booking/b', size)
    async function cancel(): Promise<void> {
      await survey.runtime.actor(booking, 'b').cancel('by the bench')
      await until(async () => (await survey.runtime.count(booking, { status: 'active' })) === 0)
    }
    await survey.measure('a compensation after a cancellation', size, cancel, step)
    await survey.restart()
    const actor = survey.runtime.actor(sequence, 's')
    const ping = () => actor.send({ type: 'PING' })
    await survey.measure('a rehydration, for each step', size, ping, step)
    await survey.measure('an event after all steps', 50, () => times(50, ping, 1), step)
    await survey.measure(
      'a past state, for each step',
      size,
      () => actor.getSnapshot({ atSeq: size - 1 }),
      step,
    )
    const reset = () => actor.reset({ toSeq: size - 1, reason: 'by the bench', rerun: true })
    await survey.measure('a reset, for each step', size, reset, step)
  },
}

const children: Group = {
  name: 'children',
  size: 60,
  async run(survey, size) {
    const { runtime } = survey
    const send = 'an event to an actor without children'
    const sendTo = (key: string, count: number, event: (n: number) => { type: string }) => () =>
      times(count, n => runtime.actor(meter, key).send(event(n)), 8)
    const add = () => ({ type: 'ADD' })
    await survey.measure(send, 300, sendTo('alone', 300, add))
    await survey.measure(
      'a spawn',
      size,
      sendTo('parent', size, n => ({ type: 'SPAWN', id: `c${n}` })),
      send,
    )
    await survey.measure('an event to the parent', 300, sendTo('parent', 300, add), send)
    const forward = (n: number) => ({ type: 'FORWARD', id: `c${n % size}` })
    await survey.measure('an event through the parent', 300, sendTo('parent', 300, forward), send)
    const terminate = () => runtime.actor(meter, 'parent').terminate('by the bench')
    await survey.measure('a termination, for each child', size, terminate, send)
  },
}

const letters: Group = {
  name: 'letters',
  size: 200,
  async run(survey, size) {
    const { runtime } = survey
    const [start, byHandle] = ['a start', 'a retry by the handle']
    const gateOf = (n: number) => runtime.actor(gate, `g-${n}`)
    const sendLate = () =>
      times(size, n => sendUnawaited(runtime, gateOf(n).id, { type: 'PASS' }).catch(() => {}))
    const shutAll = () => times(size, n => gateOf(n).send({ type: 'SHUT' }))
    const reopenAll = () => times(size, n => gateOf(n).reset({ toSeq: 1, reason: 'by the bench' }))
    await survey.measure(start, size, () => times(size, n => gateOf(n).start(undefined)))
    await shutAll()
    await survey.measure('a late event that becomes a letter', size, sendLate, start)
    await survey.measure('a reset of a short history', size, reopenAll, start)
    const ids: string[] = []
    const list = async () => ids.push(...(await Array.fromAsync(runtime.deadLetters.list(), ({ id }) => id)))
    await survey.measure('the list, for each letter', size, list, start)
    await survey.measure(byHandle, size, () => times(size, n => runtime.deadLetters.retry(ids[n]!)))
    await shutAll()
    await sendLate()
    await reopenAll()
    await survey.measure(
      'perdure dead retry, for each letter',
      size,
      () => survey.command('dead', 'retry', '--all'),
      byHandle,
    )
  },
}

const doubts: Group = {
  name: 'doubts',
  size: 100,
  async run(survey, size) {
    const { runtime } = survey
    const [start, state] = ['a start with a call', 'the state of one actor']
    const paymentOf = (n: number) => runtime.actor(payment, `p-${n}`)
    await survey.measure(start, size, () => times(size, n => paymentOf(n).start(undefined)))
    const terminate = (n: number) => paymentOf(n).terminate('by the bench')
    await survey.measure('a termination during the call', size, () => times(size, terminate), start)
    await survey.deploy()
    const { api } = survey.runtime
    await survey.measureCall(state, () => api.get({ address: 'payment/p-0' }))
    await survey.measureCall('the debts of one actor', () => api.debts({ address: 'payment/p-0' }), state)
    await survey.measureCall('why', () => api.why({ address: 'payment/p-0' }), state)
    await survey.measureCall('problems', () => api.problems(), start)
    await survey.measure('a restart, for each call', size, () => survey.restart(), start)
  },
}

export const GROUPS = [
  lists,
  upkeep,
  history,
  workflows,
  children,
  letters,
  doubts,
  waits,
  unexpected,
  edits,
  values,
  interfaces,
  cluster,
]
