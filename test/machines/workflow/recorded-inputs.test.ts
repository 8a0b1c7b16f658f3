/** Changed code that gives a recorded step another input stops its workflow. Unchanged code never does. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { inspect } from 'node:util'
import { type AnyDefinition, activity, defineClass, defineWorkflow } from '#runtime/index.ts'
import { assertReplays, deadLetters, engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

const echo = activity(async ({ input }: { input: unknown }) => input)
const types = { events: {} as { type: 'NEXT' } | { type: 'OTHER' } }
const NEXT = { type: 'NEXT' } as const

function payouts(t: TestContext) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-inputs-'))
  t.after(() => rmSync(path, { recursive: true }))
  const paid: string[] = []
  const logger = listeningLogger()
  const pay = activity(async ({ input }: { input: string }) => void paid.push(input))
  const payout = (partners: readonly string[], changedInput: 'stop' | 'warn' = 'stop') =>
    defineWorkflow({
      type: 'payout',
      version: '1',
      types,
      actors: { pay },
      changedInput,
      *run({ pay, receive, key }) {
        for (const partner of partners) {
          yield* pay(`${key} ${partner}`)
          yield* receive('NEXT')
        }
      },
    })
  const deploy = (definition: AnyDefinition, limits = {}) =>
    createRuntime({ actors: [definition], path, logger, limits })
  return { paid, logged: logger.logged, payout, deploy }
}

test('a changed list stops a waiting run before it pays anyone, and the old code continues it', async t => {
  const { paid, payout, deploy } = payouts(t)
  const [first, changed] = [payout(['bob', 'cy']), payout(['ann', 'bob', 'cy'])]
  {
    await using runtime = await deploy(first)
    await runtime.actor(first, 'may').start(undefined, { until: '#NEXT' })
  }
  {
    await using runtime = await deploy(changed)
    await assert.rejects(runtime.actor(changed, 'may').ask(NEXT), {
      code: 'Unavailable',
      message: /step 'pay' another input.*patched.*changedInput: 'warn'.*variables then take the new value/,
    })
  }
  await using runtime = await deploy(first)
  for (const _ of [1, 2]) await runtime.actor(first, 'may').send(NEXT)
  await runtime.actor(first, 'may').output()
  assert.deepEqual(paid, ['may bob', 'may cy'])
})

test("with changedInput: 'warn' the run continues, and is named once however often it is loaded", async t => {
  const { paid, logged, payout, deploy } = payouts(t)
  const [first, changed] = [payout(['bob', 'cy', 'di']), payout(['Bob', 'Cy', 'Di'], 'warn')]
  {
    await using runtime = await deploy(first)
    await runtime.actor(first, 'may').start(undefined, { until: '#NEXT' })
  }
  await using runtime = await deploy(changed, { activeActorsMax: 1 })
  for (const other of ['a', 'b', 'c']) {
    await runtime.actor(changed, 'may').send(NEXT)
    await runtime.actor(changed, other).start(undefined, { until: '#NEXT' })
  }
  await runtime.actor(changed, 'may').output()
  assert.deepEqual(
    paid.filter(one => one.startsWith('may')),
    ['may bob', 'may Cy', 'may Di'],
  )
  assert.equal(logged.filter(line => /another input.*It continues/.test(line)).length, 1)
})

test('forks whose inputs contain their keys continue, and still notice a changed list', async t => {
  const { paid, payout, deploy } = payouts(t)
  const [first, changed] = [payout(['bob', 'cy', 'di']), payout(['ann', 'cy', 'di'])]
  {
    await using runtime = await deploy(first)
    await runtime.actor(first, 'a').start(undefined, { until: '#NEXT' })
    await runtime.actor(first, 'a').fork('b')
    await runtime.actor(first, 'b').ask(NEXT, { until: 'pay' })
    await runtime.actor(first, 'b').waitFor('#NEXT')
    for (const key of ['c', 'd']) await runtime.actor(first, 'b').fork(key)
    for (const _ of [1, 2]) await runtime.actor(first, 'c').send(NEXT)
    await runtime.actor(first, 'c').output()
  }
  await using runtime = await deploy(changed)
  await assert.rejects(runtime.actor(changed, 'd').ask(NEXT), /step 'pay' another input/)
  assert.deepEqual(paid, ['a bob', 'b cy', 'c di'])
})

class Cents {
  readonly amount: number
  constructor(amount: number) {
    this.amount = amount
  }
}
defineClass('Cents', {
  is: value => value instanceof Cents,
  encode: (cents: Cents) => cents.amount,
  decode: amount => new Cents(amount),
})

test('unchanged code is not stopped by a crash before every step, nor after a reset', async () => {
  const load = activity(async () => ({
    file: new File(['a'], 'a.txt'),
    price: new Cents(5),
    tags: new Set([1]),
  }))
  const decline = activity(
    async () => {
      throw Object.assign(new Error('declined'), { details: { tries: 1 } })
    },
    { retry: { attempts: 1 } },
  )
  const varied = defineWorkflow({
    type: 'varied',
    types,
    actors: { echo, load, decline },
    context: { seen: [] as unknown[] },
    *run({ echo, load, decline, receive, context, patched }, made: unknown = [Date.now(), Math.random()]) {
      const loaded = yield* load()
      const declined = yield* (function* () {
        try {
          return yield* decline()
        } catch (error) {
          Object(error).details.tries++
          return error
        }
      })()
      const inputs = [
        () => made,
        () => [crypto.randomUUID(), new Date()],
        () => new Map([[loaded.tags.add(loaded.tags.size + 1), loaded]]),
        () => declined,
        () => ({ error: new Error('a'), stack: new Error('b').stack, text: inspect(new Error('c')) }),
        () => context,
        () => patched('a change'),
      ]
      for (const input of inputs) {
        yield* echo(input())
        context.seen.push(yield* receive('NEXT'))
      }
      return context.seen.length
    },
  })
  await using runtime = await engineFixture([varied])
  const actor = runtime.actor(varied, 'v')
  await actor.start(undefined, { until: '#NEXT' })
  const next = async () => {
    await runtime.crash()
    await actor.send(NEXT)
    await runtime.advance(1)
  }
  for (let count = 0; count < 6; count++) await next()
  await actor.reset({ toSeq: 4, reason: 'again', rerun: true })
  for (let count = 0; count < 7; count++) await next()
  assert.equal(await actor.output(), 7)
  assert.deepEqual(deadLetters(runtime), [])
  assertReplays(runtime)
})

const fanOut = (items: readonly unknown[], options: { concurrency?: number; changedInput?: 'warn' } = {}) =>
  defineWorkflow({
    type: 'w',
    types,
    actors: { echo },
    changedInput: options.changedInput ?? 'stop',
    *run({ echo, all, receive }) {
      yield* all(
        items.map(item => echo(item)),
        { concurrency: options.concurrency ?? items.length },
      )
      yield* receive('NEXT')
    },
  })

test('the inputs of pending and of queued steps are compared', () => {
  const run = new SteppedWorkflow(fanOut([1, 2, 3]), undefined, 2)
  assert.equal(run.problemUnder(fanOut([1, 2, 3])), undefined)
  assert.match(run.problemUnder(fanOut([1, 9, 3]))!.message, /'echo\.2' another input/)
  run.definition = fanOut([1, 2, 9])
  assert.throws(() => run.finish('echo'), /'echo\.3' another input/)
})

test('a check of changed code tells a warning from a problem that stops the workflow', () => {
  const run = new SteppedWorkflow(fanOut([1, 2]))
  assert.equal(run.problemUnder(fanOut([1, 9]))!.isWarning, undefined)
  assert.equal(run.problemUnder(fanOut([1, 9], { changedInput: 'warn' }))!.isWarning, true)
  assert.equal(run.problemUnder(fanOut([9], { changedInput: 'warn' }))!.isWarning, undefined)
  assert.throws(
    () => fanOut([1], { changedInput: 'ignore' as never }),
    /changedInput: expected 'stop' or 'warn'/,
  )
})

test('steps that changed code yields earlier are compared with their own inputs', () => {
  const run = new SteppedWorkflow(fanOut([1, 2, 3], { concurrency: 1 }))
  for (const id of ['echo', 'echo.2', 'echo.3']) run.finish(id)
  assert.equal(run.problemUnder(fanOut([1, 2, 3])), undefined)
  assert.match(run.problemUnder(fanOut([1, 3, 2]))!.message, /'echo\.2' another input/)
})

test('durations may change, and a receive may take more types, but not lose that of its recorded event', () => {
  const waiting = (ms: number, awaited: ('NEXT' | 'OTHER')[]) =>
    defineWorkflow({
      type: 'w',
      types,
      *run({ receive, sleep }) {
        yield* receive(awaited, { timeoutMs: ms })
        yield* sleep(ms)
      },
    })
  const run = new SteppedWorkflow(waiting(5, ['NEXT']))
  run.send('NEXT')
  assert.equal(run.problemUnder(waiting(9, ['OTHER', 'NEXT'])), undefined)
  assert.match(run.problemUnder(waiting(5, ['OTHER']))!.message, /'receive' another input/)
})

test('steps of format 5 are not compared, and later steps of the same run are', () => {
  const run = new SteppedWorkflow(fanOut([1, 2, 3], { concurrency: 1 }), 5)
  run.finish('echo')
  run.format = 6
  run.finish('echo.2')
  assert.equal(run.problemUnder(fanOut([8, 9, 3], { concurrency: 1 })), undefined)
  assert.match(run.problemUnder(fanOut([1, 2, 9], { concurrency: 1 }))!.message, /'echo\.3' another input/)
})

test('a hash takes five bytes, and is written once however long its step is pending', () => {
  const items = Array.from({ length: 200 }, (_, index) => `item ${index}`)
  const [before, now] = [5, 6].map(format => new SteppedWorkflow(fanOut(items), format))
  const added = () => now!.state.length - before!.state.length
  const atStart = added()
  assert.ok(atStart <= 5 * items.length + 16, `${atStart} bytes`)
  for (const run of [before!, now!]) run.finish('echo.7')
  assert.equal(added(), atStart)
})
