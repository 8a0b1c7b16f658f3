/** A held event is stored, so a script must not take it for a failure and send it again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { defineMachine, defineWorkflow, sends } from '#runtime/index.ts'
import { BackupFixture } from '#test/support/bank.ts'
import { bookingWith } from '#test/support/early-booking.ts'
import { until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

test('send, ask and dead retry end with 0 for a held event, and with 1 for an ignored one', async t => {
  let rates: { cents: number } | undefined
  const credit = ({ context }: { context: { cents: number } }) => {
    if (rates === undefined) throw new Error('the rates are missing')
    return { cents: context.cents + rates.cents }
  }
  const wallet = defineMachine({
    version: '1',
    defer: ['CREDIT'],
    machine: createMachine({
      id: 'wallet',
      context: { cents: 0 },
      initial: 'open',
      states: {
        open: {
          on: {
            LOCK: 'locked',
            CREDIT: { actions: assign(credit) },
          },
        },
        locked: { tags: 'defer', on: { OPEN: 'open' } },
      },
    }),
  })
  const sale = defineWorkflow({
    type: 'sale',
    version: '1',
    actors: { credit: sends(wallet) },
    *run({ credit }) {
      yield* credit({ key: 'ann', event: { type: 'CREDIT' } })
    },
  })
  const fixture = await BackupFixture.open(t, [wallet, sale])
  const run = (...words: string[]) => perdure(fixture.path('data'), ...words)
  const reports: string[] = []
  const runtime = await fixture.start('data', { onActorError: ({ kind }) => void reports.push(kind) })
  const ann = runtime.actor(wallet, 'ann')
  await ann.start()
  await runtime.actor(sale, 's').start()
  await until(() => reports[0])
  await ann.send({ type: 'LOCK' })
  for (const words of [
    ['send', 'wallet/ann', 'CREDIT'],
    ['ask', 'wallet/ann', 'CREDIT', '{"note":"another"}'],
    ['dead', 'retry', '--all'],
  ]) {
    const { code, stdout, stderr } = await run(...words)
    assert.equal(code, 0, stdout + stderr)
    assert.match(stdout, /is held until/)
  }
  rates = { cents: 100 }
  await ann.send({ type: 'OPEN' })
  await ann.waitFor(({ context }) => context.cents === 300)
  assert.equal((await run('send', 'wallet/ann', 'OPEN')).code, 1)
})

test('a double click is retried only if it is named alone', async t => {
  const { world, booking } = bookingWith()
  const parcel = defineWorkflow({
    type: 'parcel',
    actors: { refund: sends(booking) },
    *run({ refund }) {
      for (const cents of [5, 5, 5]) yield* refund({ key: 'b', event: { type: 'REFUND', cents } })
    },
  })
  const fixture = await BackupFixture.open(t, [booking, parcel])
  const run = (...words: string[]) => perdure(fixture.path('data'), ...words)
  const list = async (...words: string[]): Promise<string[]> =>
    (await run(...words, '--json')).stdout
      .trim()
      .split('\n')
      .map(line => JSON.parse(line).id)
  const reports: string[] = []
  const runtime = await fixture.start('data', { onActorError: ({ error }) => void reports.push(error.name) })
  const handle = runtime.actor(booking, 'b')
  await handle.send({ type: 'CONFIRM' }, { start: {} })
  await runtime.actor(parcel, 'p').start()
  await until(() => reports.filter(name => name === 'DoubleClick')[1])
  world.error = undefined
  await handle.waitFor('confirmed')
  const ids = await list('dead', 'list')
  for (const words of [
    ['dead', 'retry', '--all'],
    ['dead', 'retry', '--error', 'DoubleClick'],
    ['dead', 'retry', ...ids],
    ['problems', 'retry', ...(await list('problems'))],
  ]) {
    const { code, stdout, stderr } = await run(...words)
    assert.match(stdout + stderr, /only retried one by one/)
    assert.deepEqual([code, await list('dead', 'list')], [1, ids])
  }
  assert.equal((await run('dead', 'retry', ids[0]!)).code, 0)
  assert.match((await run('dead', 'drop', '--all')).stdout, /1 matched, 0 failed/)
  assert.deepEqual((await handle.waitFor('confirmed')).context.refunds, [5, 5])
})
