/** `<path>.keys.json` has the idempotency keys that 0.7 gave the same calls on a copy of the data. */
import assert from 'node:assert/strict'
import type { Answered } from '#machines/agent/index.ts'
import { createRuntime, type Debt, type Runtime } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { testStored } from '../hosts.ts'
import {
  bot,
  census,
  LINES,
  optionsOf,
  parcel,
  payday,
  payout,
  raffle,
  sale,
  wallet,
  world,
} from './actors.ts'

const describeDebts = (debts: readonly Debt[] = []) =>
  debts
    .map(({ actor, kind, call, idempotencyKey, event, count }) =>
      [
        actor,
        kind,
        ...(kind === 'call' ? [call, idempotencyKey] : kind === 'event' ? [event, count] : [count]),
      ].join(' '),
    )
    .sort()

testStored('0.7', 'queued messages arrive once, and debts and dead letters are kept', async host => {
  const seen = readJson(`${host.path}.seen.json`)
  const keys: Record<string, string> = {}
  const prompts: string[] = []
  let endTransfers = () => {}
  const transfersEnded = new Promise<void>(resolve => {
    endTransfers = resolve
  })
  world.call = async (name, key) => {
    keys[name] = key
    if (/^(canceled|terminated) transfer/.test(name)) await transfersEnded
    return key
  }
  world.answer = async prompt => `re: ${prompts[prompts.push(prompt) - 1]}`
  await using runtime = await createRuntime(optionsOf(host))

  assert.deepEqual(
    await runtime.actor(payday, 'p').output(),
    Array.from({ length: LINES }, (_, cents) => cents),
    'the ask has waited behind the queue',
  )
  assert.equal(await runtime.actor(census, 'c').output(), LINES, 'so has the call')

  await settleSale(runtime)

  for (const key of ['named', 'plain'])
    assert.equal(
      await runtime.actor(payout, key).output(),
      seen[`${key} drawn`],
      'a replay draws the same values',
    )
  assert.equal((await runtime.actor(raffle, 'r').getSnapshot())!.context.drawn, seen['raffle drawn'])

  await until(() => keys['canceled transfer'] && keys['terminated transfer'])
  assert.deepEqual(
    describeDebts((await runtime.actor(payout, 'terminated').terminate('paid by hand')).dropped),
    [
      `payout/terminated call transfer ${seen['terminated transfer']}`,
      'payout/terminated event NOTE 2',
      'payout/terminated undo 1',
    ],
  )
  assert.deepEqual(describeDebts((await runtime.actor(payout, 'canceled').cancel('a mistake')).dropped), [
    `payout/canceled call transfer ${seen['canceled transfer']}`,
  ])
  // The refund waits for the transfer that is in flight.
  endTransfers()
  await until(() => keys['canceled refund'])

  const answers = new Map<string, Answered>()
  const billing = await runtime.consumerGroup('billing', bot, { events: ['answered'] })
  billing.consume(async ({ event, idempotencyKey }) => {
    answers.set(idempotencyKey, event)
  })
  await until(() => answers.size === 2 || undefined)
  assert.deepEqual(
    [...answers.values()].map(({ text, finishReason, usage }) => [text, finishReason, usage.totalTokens]),
    [
      ['re: first', 'stop', 30],
      ['re: second', 'stop', 30],
    ],
  )
  assert.deepEqual(prompts, ['second'])
  keys['first answer'] = [...answers.keys()][0]!

  for (const key of ['named', 'plain', 'canceled', 'terminated'])
    assert.equal(keys[`${key} transfer`], seen[`${key} transfer`], 'a call is repeated under its key')
  assert.deepEqual(keys, readJson(`${host.path}.keys.json`))
})

/** One of its messages has arrived, and the other is a dead letter. */
async function settleSale(runtime: Runtime): Promise<void> {
  const credits = async () => (await runtime.actor(wallet, 'ann').getSnapshot())!.context.credits
  await runtime.actor(sale, 's').cancel('returned')
  await until(async () => (await credits()).includes(-900) || undefined)
  assert.deepEqual(await credits(), [900, -900], 'a `sends` is not repeated')
  const letters = []
  for await (const letter of runtime.deadLetters.list()) letters.push(letter)
  assert.deepEqual(
    letters.map(({ address, event }) => [address, event]),
    [['parcel/unborn', 'LABEL']],
  )
  await runtime.actor(parcel, 'unborn').start()
  await runtime.deadLetters.retry(letters[0]!.id)
  assert.equal(await runtime.actor(parcel, 'unborn').output(), 'fragile')
}
