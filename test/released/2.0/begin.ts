/**
 * What 2.0 leaves unfinished, by the keys of its actors:
 * - `halted` has lost a race, and was halted at the `undo` after its late result. It has drawn a token.
 * - `held` was canceled during the refund in its `finally` block.
 * - `draining` was canceled during the charge of the machine that it has started.
 * - `paused` has a paused call, and `aborted` a call in doubt.
 * - `late` has deferred an early event, since its charge is being retried.
 * - `hasty` has sent an event that `unconfirmed` takes only in another state, which has left a dead letter.
 * - `erased` has left the id of its start, a ticket has an added `invoke`, and a chat has a failed tool call.
 *
 * `<path>.seen.json` gets the idempotency key of each call, and the tokens.
 */
import { writeFileSync } from 'node:fs'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { until, untilEqual } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import { optionsOf, order, payment, support, ticketBeforeEdit, world } from './actors.ts'

const HANGING = ['held refund', 'draining charge', 'aborted charge']
const FAILING = ['paused payout', 'late charge', 'chat refund']

const seen: Record<string, string> = {}
const lateResult = Promise.withResolvers<void>()
const reached = (name: string) => until(() => seen[name])

export async function begin(host: Host): Promise<void> {
  world.call = async (name, idempotencyKey) => {
    seen[name] = idempotencyKey
    if (name === 'halted charge') await lateResult.promise
    if (HANGING.includes(name)) await new Promise(() => {})
    if (FAILING.includes(name)) throw new Error('status 504')
  }
  const first = await createRuntime({ ...optionsOf(host), actors: [ticketBeforeEdit] })
  await first.actor(ticketBeforeEdit, 't').start()
  await first.stop()

  const runtime = await createRuntime(optionsOf(host))
  await beginPayments(runtime)
  await runtime.actor(support, 'c').ask({ type: 'MESSAGE', message: 'call-1' }, { until: 'idle' })
  await beginOrders(runtime)
  for (const kind of ['deadLetter', 'failed', 'inDoubt', 'paused'])
    await until(async () => (await runtime.problems()).find(problem => problem.kind === kind))
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(seen))
}

async function beginPayments(runtime: Runtime): Promise<void> {
  for (const key of ['aborted', 'late', 'unconfirmed', 'erased']) {
    await runtime.actor(payment, key).start(key, { id: `start of ${key}` })
    await reached(`${key} charge`)
  }
  await runtime.actor(payment, 'aborted').send({ type: 'ABORT' })
  const late = runtime.actor(payment, 'late')
  await until(async () => (await late.pending()).find(({ attempt }) => attempt > 1))
  await late.send({ type: 'CONFIRM' })
  seen['payment token'] = (await runtime.actor(payment, 'unconfirmed').waitFor('paid')).context.token
  await runtime.actor(payment, 'erased').erase()
}

async function beginOrders(runtime: Runtime): Promise<void> {
  for (const key of ['halted', 'held', 'draining', 'paused', 'hasty']) await runtime.actor(order, key).start()
  await reached('halted charge')
  const halted = runtime.actor(order, 'halted')
  await halted.send({ type: 'GO' })
  lateResult.resolve()
  await reached('halted refund')
  await untilEqual(async () => (await halted.pending()).length, 0)
  seen['order token'] = (await halted.getSnapshot())!.context.token
  for (const [key, name] of Object.entries({ held: 'held refund', draining: 'draining charge' })) {
    await reached(name)
    await runtime.actor(order, key).cancel('the customer asked')
  }
}
