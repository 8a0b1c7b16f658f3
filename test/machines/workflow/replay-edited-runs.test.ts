/** Waiting runs whose code gains a late patch, the input of a step, or a default. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import { verifyWaiting } from '#runtime/core/engine/index.ts'
import {
  type AnyDefinition,
  defineWorkflow,
  NonRetryableError,
  type Step,
  step,
  undo,
} from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'

interface Tools {
  receive(type: string): Step<unknown>
  patched(change: string): boolean
}
type Run = (tools: Tools) => Step<unknown>

const define = (run: Run, options: object = {}): AnyDefinition =>
  defineWorkflow({ type: 'order', version: '1', run, ...options })
const act = (name: string, input?: number): Step<void> => step(name, () => {}, { input })

/** Starts the run `old` before a change and the run `new` after it, and then deploys the patches. */
async function patchedLate(t: TestContext, run: Run, options: object = {}): Promise<Deploys> {
  const deploys = new Deploys(t)
  for (const key of ['old', 'new']) {
    await deploys.deploy(define(tools => run({ ...tools, patched: () => key === 'new' }), options))
    await deploys.send(key)
  }
  await deploys.deploy(define(tools => run(tools), options))
  return deploys
}

const CHANGES: Record<string, [run: (isNew: boolean, tools: Tools) => Step<unknown>, options?: object]> = {
  'a step': [isNew => act(isNew ? 'text' : 'mail')],
  'an input': [isNew => act('charge', isNew ? 12 : 9)],
  'an input of which it only warns': [isNew => act('charge', isNew ? 12 : 9), { changedInput: 'warn' }],
  'an awaited event': [(isNew, { receive }) => receive(isNew ? 'NEW' : 'OLD')],
  nothing: [() => act('charge')],
}

for (const [what, [changed, options]] of Object.entries(CHANGES))
  test(`a late patch of ${what} gives each run the branch that its history shows, or else the old one`, async t => {
    const deploys = await patchedLate(
      t,
      function* (tools) {
        yield* changed(tools.patched('edit'), tools)
        yield* tools.receive('GO')
        return tools.patched('edit')
      },
      options,
    )
    assert.deepEqual(deploys.differences(), [])
    for (const key of ['old', 'new']) await deploys.send(key, key.toUpperCase(), 'GO')
    const outputs = [(await deploys.state('old')).output, (await deploys.state('new')).output]
    assert.deepEqual(outputs, [false, what !== 'nothing'])
    assert.equal(deploys.logged.filter(line => line.includes('counts as true')).length, Number(outputs[1]))
    assert.deepEqual(deploys.differences(), [])
  })

test('the fit is recorded, so it stays when the code no longer shows it', async t => {
  let oldName = 'mail'
  const deploys = await patchedLate(t, function* ({ patched, receive }) {
    yield* act(patched('edit') ? 'text' : oldName)
    yield* receive('GO')
    yield* receive('GO')
    return patched('edit')
  })
  await deploys.send('new', 'GO')
  oldName = 'text'
  await deploys.runtime.crash()
  await deploys.send('new', 'GO')
  assert.equal((await deploys.state('new')).output, true)
})

test('a bug in the old branch does not give a run the new one', async t => {
  let prices: { old: number } | undefined = { old: 9 }
  const deploys = await patchedLate(t, function* ({ patched, receive }) {
    const cents = patched('price') ? 12 : prices!.old
    yield* receive('GO')
    return cents
  })
  prices = undefined
  await deploys.send('old', 'GO')
  assert.match(deploys.suspension('order/old'), /TypeError/)
})

for (const count of [5, 6])
  test(`${count} late patches take at most 32 replays`, async t => {
    let replays = 0
    const deploys = await patchedLate(t, function* ({ patched, receive }) {
      replays++
      yield* act(Array.from({ length: count }, (_, index) => patched(`edit ${index}`)).join())
      yield* receive('GO')
    })
    const { binding, state } = deploys.runtime.engine.shard.host.read('order/new')!
    replays = 0
    assert.equal(binding.logic.replayProblem?.(state, 'order/new') === undefined, count === 5)
    assert.equal(replays, 32)
  })

test('a retry of a compensation runs those of the branch that the run has taken', async t => {
  const done: string[] = []
  let isClosed = true
  const giveBack = (name: string) =>
    step(name, ({ actor }) => {
      if (isClosed && name === 'refund') throw new NonRetryableError('the account is closed')
      done.push(`${actor.key} ${name}`)
    })
  const deploys = await patchedLate(t, function* ({ patched }) {
    if (!patched('no voucher')) yield* undo(() => giveBack('voucher'))
    yield* undo(() => giveBack('refund'))
    yield* act('charge')
    throw new Error('sold out')
  })
  isClosed = false
  for (const key of ['old', 'new']) {
    await deploys.actor(key).retry()
    await deploys.runtime.advance('1m')
  }
  assert.deepEqual(done, ['old voucher', 'old refund', 'new refund'])
})

test('a pending step that gains an input gets it, under its old key', async t => {
  const calls: [unknown, string][] = []
  const refunding = (cents?: number) =>
    define(function* () {
      yield* step(
        'refund',
        ({ input, idempotencyKey }) => {
          if (calls.push([input, idempotencyKey]) === 1) throw new Error('down')
        },
        { input: cents },
      )
    })
  const deploys = new Deploys(t)
  await deploys.deploy(refunding())
  await deploys.send('o')
  await deploys.deploy(refunding(100))
  await deploys.runtime.advance('1m')
  assert.deepEqual(calls.slice(1), [[100, calls[0]![1]]])
})

for (const [what, price, stored] of [
  ['converts a number', z.number().transform(euros => euros * 100), 900],
  ['refuses its own result', z.number().transform(String), '9'],
  ['is asynchronous', z.number().refine(async () => true), 9],
] as const)
  test(`a new default is named and not supplied, in a schema that ${what}`, async t => {
    const withFields = (fields: z.ZodRawShape) =>
      defineWorkflow({
        type: 'order',
        version: '1',
        types: { events: {} as { type: 'GO' } },
        input: z.object({ price, note: z.string().optional(), items: z.array(z.object(fields)), ...fields }),
        *run({ receive }, order) {
          yield* receive('GO')
          return order
        },
      })
    const deploys = new Deploys(t)
    for (const [key, fields] of Object.entries<z.ZodRawShape>({
      old: {},
      new: { fee: z.number().default(0) },
    })) {
      await deploys.deploy(withFields(fields))
      await deploys.actor(key).start({ price: 9, items: [{}, {}] }, { id: key })
    }
    const { shard, bindings } = deploys.runtime.engine
    const { differences, missed = [] } = verifyWaiting(shard.journal, bindings, limits)
    assert.deepEqual(differences, [])
    assert.deepEqual(
      missed.map(({ actor, what }) => `${actor} ${what.split("'")[1]}`),
      ['order/old input.items[].fee', 'order/old input.fee'],
    )
    await deploys.actor('old').send({ type: 'GO' }, { id: deploys.id })
    assert.deepEqual(await deploys.actor('old').output(), { price: stored, items: [{}, {}] })
  })
