/**
 * What 3.0 leaves unfinished, by the keys of its actors:
 * - The claims have their own fields, Temporal values, a shared object and a list as an attribute. `early` has deferred
 *   a parsed event. `checked` has a timer, and has left the notice of a failed action.
 * - A ticket has a renamed state and field, and a booking has failed with a `SuppressedError`.
 * - The call of `lost` has failed without an answer, and that of `stopped` still runs after a lost race.
 * - After an attempt without an answer, `retrying` waits for its last attempt, and `unknown` for its lookup.
 * - `declined` has tested the class of an error, and `stuck` is suspended by an error that has replaced another.
 *
 * In a cluster, only the checkpoints have the histories of the claims and the ticket, since the log was purged.
 * `<path>.seen.json` gets the idempotency key of each call. The lookup of `unknown` is due 15 minutes after its
 * attempt, so the tests pass only once the archive is that old.
 */
import { writeFileSync } from 'node:fs'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { until, untilEqual } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import { booking, claim, Declined, optionsOf, payout, renamedTicket, ticket, world } from './actors.ts'

const seen: Record<string, string> = {}

export async function begin(host: Host): Promise<void> {
  world.call = async (key, idempotencyKey) => {
    seen[key] = idempotencyKey
    if (key === 'stopped') await new Promise(() => {})
    if (key === 'declined') throw new Declined('the account is closed')
    if (key !== 'stuck') throw Object.assign(new Error('status 504'), { status: 504 })
  }
  world.bug = 'the first bug'
  const first = await createRuntime(optionsOf(host))
  await first.actor(ticket, 't').start(70)
  await first.actor(payout, 'stuck').start()
  await untilListed(first, 'suspended', 'the first bug')
  await first.stop()

  world.bug = 'the second bug'
  const runtime = await createRuntime({ ...optionsOf(host), actors: [claim, renamedTicket, payout, booking] })
  await untilListed(runtime, 'suspended', 'the second bug')
  await untilEqual(async () => (await Array.fromAsync(runtime.actor(renamedTicket, 't').history())).length, 2)
  await beginClaims(runtime)
  await beginPayouts(runtime)
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(seen))
}

function untilListed(runtime: Runtime, kind: string, message: string): Promise<object> {
  return until(async () =>
    (await runtime.problems()).find(one => one.kind === kind && JSON.stringify(one).includes(message)),
  )
}

async function beginClaims(runtime: Runtime): Promise<void> {
  const due = Temporal.PlainDate.from('2027-03-01')
  await runtime.actor(claim, 'early').start({ cents: 100, reviewers: ['ann'], due })
  await runtime.actor(claim, 'early').send({ type: 'APPROVE', by: 'ann' })
  await runtime.actor(claim, 'checked').start({ cents: 500, reviewers: ['ann', 'bo'], due })
  await runtime.actor(claim, 'checked').send({ type: 'CHECKED' })
  await untilListed(runtime, 'deadLetter', 'the mail server is down')

  // An erasure makes its shard store a checkpoint and purge its log. These two keys are in different shards.
  for (const key of ['erased-1', 'erased-2']) {
    await runtime.actor(claim, key).start({ cents: 1, reviewers: [], due })
    await runtime.actor(claim, key).erase({ wait: true })
  }
}

async function beginPayouts(runtime: Runtime): Promise<void> {
  await runtime.actor(booking, 'b').start()
  for (const key of ['lost', 'stopped', 'unknown', 'declined', 'retrying'])
    await runtime.actor(payout, key).start()
  await until(() => seen.stopped)
  await runtime.actor(payout, 'stopped').send({ type: 'GO' })
  const statesOf = async (key: string) =>
    (await runtime.actor(payout, key).pending()).map(({ state }) => state)
  for (const key of ['lost', 'declined']) await untilEqual(() => statesOf(key), [])
  await untilEqual(() => statesOf('unknown'), ['paused'])
  await untilEqual(() => statesOf('retrying'), ['waiting'])
  await runtime.actor(booking, 'b').waitFor(({ status }) => status === 'error')
}
