/** Runs each example of `examples/workflows`, with frequent crashes and as a program. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { suite, test } from 'node:test'
import { promisify } from 'node:util'
import { approval } from '#examples/workflows/approval.ts'
import { digest } from '#examples/workflows/batching.ts'
import { pipeline } from '#examples/workflows/chained.ts'
import { delivery, parcel } from '#examples/workflows/children.ts'
import { claim } from '#examples/workflows/conditional.ts'
import { draft } from '#examples/workflows/debounce.ts'
import { newsletter } from '#examples/workflows/fan-out.ts'
import { purchase, shipment } from '#examples/workflows/linked.ts'
import { lock, worker } from '#examples/workflows/mutex.ts'
import { cheapestCarrier } from '#examples/workflows/parallel.ts'
import { report } from '#examples/workflows/polling.ts'
import { trip } from '#examples/workflows/saga.ts'
import { onboarding } from '#examples/workflows/sequential.ts'
import { subscription } from '#examples/workflows/subscription.ts'
import { reminder } from '#examples/workflows/timer.ts'
import type { AnyDefinition } from '#machines/index.ts'
import { NonRetryableError, type PerdureError } from '#runtime/index.ts'
import { createTestRuntime, explore, type TestRuntimeOptions } from '#runtime/tools/testing/index.ts'
import { slowTest } from '#test/support/effort.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { root } from '#test/support/root.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const HOUR = 3_600_000
const DAY = 24 * HOUR

const quiet = async () => {}

async function opened(actors: readonly AnyDefinition[], activities?: TestRuntimeOptions['activities']) {
  const logger = listeningLogger()
  const runtime = await createTestRuntime({ actors, activities, logger })
  return Object.assign(runtime, {
    /** No example may lose a message. */
    async [Symbol.asyncDispose]() {
      await runtime.stop()
      assert.doesNotMatch(
        logger.logged.join('\n'),
        /dead letters|had no effect|skipped a finally|each other|^the run has/m,
      )
    },
    /** Advances time in steps, with a crash before each. Running activities have finished by then. */
    async pass(ms: number, steps = 4) {
      await runtime.advance(0)
      for (let step = 0; step < steps; step++) {
        await runtime.crash()
        await runtime.advance(ms / steps)
      }
    },
  })
}

suite('the example workflows', () => {
  test('sequential', async () => {
    await using runtime = await opened([onboarding], { sendMail: quiet })
    const actor = runtime.actor(onboarding, 'o')
    await actor.start({ email: 'a@b.c' })
    await runtime.pass(3 * DAY)
    assert.match(await actor.output(), /^a@b.c/)
    assert.deepEqual(
      runtime.calls<{ template: string }>('sendMail').map(call => call.input.template),
      ['welcome', 'tips'],
    )
  })

  test('parallel', async () => {
    await using runtime = await opened([cheapestCarrier])
    const actor = runtime.actor(cheapestCarrier, 'c')
    await actor.start(10)
    await runtime.pass(0)
    assert.deepEqual(await actor.output(), { carrier: 'dhl', price: 30 })
  })

  test('children', async () => {
    await using runtime = await opened([delivery, parcel])
    const actor = runtime.actor(delivery, 'd')
    await actor.start(['tea', 'salt'])
    await runtime.pass(HOUR)
    assert.deepEqual(await actor.output(), ['track box of tea', 'track box of salt'])
  })

  test('linked', async () => {
    await using runtime = await opened([purchase, shipment], { sendBack: async () => {} })
    const [kept, cancelled] = [runtime.actor(purchase, 'k'), runtime.actor(purchase, 'c')]
    for (const actor of [kept, cancelled]) await actor.start({ to: 'Ulm' })
    await runtime.pass(HOUR)
    await runtime.actor(shipment, 'k-1').send({ type: 'DELIVERED' })
    await cancelled.send({ type: 'CANCEL' })
    await runtime.pass(HOUR)
    assert.deepEqual([await kept.output(), await cancelled.output()], ['delivered', 'cancelled'])
    assert.deepEqual(
      runtime.calls('sendBack').map(call => call.input),
      ['c-1'],
    )
  })

  test('conditional', async () => {
    await using runtime = await opened([claim])
    const [small, large] = [runtime.actor(claim, 's'), runtime.actor(claim, 'l')]
    await small.start({ damage: 'dent' })
    await large.start({ damage: 'total write-off' })
    await runtime.pass(0)
    assert.deepEqual(await small.output(), { paid: 400 })
    await large.send({ type: 'REVIEWED', accepted: false })
    assert.deepEqual(await large.output(), { paid: 0 })
  })

  test('fan-out over a list', async () => {
    await using runtime = await opened([newsletter])
    const actor = runtime.actor(newsletter, 'n')
    const addresses = Array.from({ length: 100 }, (_, n) => (n % 25 === 0 ? `wrong ${n}` : `${n}@b.c`))
    await actor.start(addresses)
    await runtime.advance(0)
    assert.deepEqual(await actor.output(), { failed: ['wrong 0', 'wrong 25', 'wrong 50', 'wrong 75'] })
  })

  test('saga, with a compensation that fails', async () => {
    const refuse = (part: string) => async (call: { input: string }) => {
      if (call.input === part) throw new NonRetryableError(`no ${part}`)
    }
    await using runtime = await opened([trip], { book: refuse('car'), cancel: refuse('hotel') })
    const actor = runtime.actor(trip, 't')
    await actor.start(['flight', 'hotel', 'car'])
    await runtime.pass(DAY)
    await assert.rejects(actor.output(), (error: PerdureError) => {
      const { code, cause, details } = error.cause as {
        code: string
        cause: Error
        details: { runError: Error }
      }
      assert.deepEqual(
        [code, cause.message, details.runError.message],
        ['CompensationFailed', 'no hotel', 'no car'],
      )
      return true
    })
    assert.deepEqual(
      runtime.calls('cancel').map(call => call.input),
      ['car', 'hotel', 'flight'],
    )
  })

  test('linked, with any disturbance', async () => {
    await explore(() => {
      let isOnRoad = false
      return {
        actors: [purchase, shipment],
        logger: { warn() {}, error() {} },
        activities: { bookLorry: async () => (isOnRoad = true), sendBack: async () => (isOnRoad = false) },
        async scenario(runtime) {
          await runtime.actor(purchase, 'p').start({ to: 'Ulm' })
          await runtime.advance(HOUR)
          await runtime.actor(purchase, 'p').send({ type: 'CANCEL' })
        },
        check: (_, { disturbance }) =>
          assert.equal(isOnRoad, disturbance?.label === 'fail:shipment/p-1:sendBack:1'),
      }
    })
  })

  for (const soldOut of ['nothing', 'hotel'])
    test(`saga, with any disturbance when ${soldOut} is sold out`, async () => {
      const parts = ['flight', 'hotel', 'car'] as const
      await explore(
        () => {
          const booked = new Set<string>()
          return {
            actors: [trip],
            logger: { warn() {}, error() {} },
            activities: {
              async book({ input }) {
                if (input === soldOut) throw new NonRetryableError('sold out')
                booked.add(input)
              },
              cancel: async ({ input }) => booked.delete(input),
            },
            scenario: runtime => runtime.actor(trip, 't').start(parts),
            async check(runtime, { disturbance }) {
              const { status } = (await runtime.actor(trip, 't').getSnapshot())!
              assert.notEqual(status, 'active')
              // Only the flight stays booked if its own compensation fails, which is the second one.
              const stuck = disturbance?.label === 'fail:trip/t:cancel:2' ? ['flight'] : []
              assert.deepEqual([...booked], status === 'done' ? parts : stuck)
            },
          }
        },
        { lostReplies: true },
      )
    })

  test('polling', async () => {
    let isReady = false
    await using runtime = await opened([report], { check: async () => ({ isReady }) })
    const [ready, late] = [runtime.actor(report, 'r'), runtime.actor(report, 'l')]
    await late.start('never')
    await runtime.pass(HOUR)
    assert.equal(await late.output(), 'late')
    await ready.start('soon')
    await runtime.pass(HOUR / 4)
    isReady = true
    await runtime.pass(HOUR / 4)
    assert.equal(await ready.output(), 'ready')
    assert.ok(runtime.calls('check').length < 100)
  })

  test('approval', async () => {
    await using runtime = await opened([approval], { notify: quiet })
    const [asked, ignored] = [runtime.actor(approval, 'a'), runtime.actor(approval, 'i')]
    for (const actor of [asked, ignored]) await actor.start({ who: 'ann', what: 'a new chair' })
    await runtime.pass(DAY)
    await asked.send({ type: 'APPROVE', by: 'ann' })
    await runtime.pass(2 * DAY)
    assert.deepEqual(await asked.output(), { type: 'APPROVE', by: 'ann' })
    assert.deepEqual(await ignored.output(), { type: 'EXPIRED' })
    assert.equal(runtime.calls('notify').length, 4)
  })

  test('chained', async () => {
    await using runtime = await opened([pipeline])
    const actor = runtime.actor(pipeline, 'p')
    await actor.start('a, b, c')
    await runtime.pass(0)
    assert.equal(await actor.output(), 3)
    assert.deepEqual((await actor.getSnapshot())?.context.done, ['extract', 'transform', 'load'])
  })

  test('mutex', async () => {
    await using runtime = await opened([lock, worker])
    const workers = ['1', '2', '3'].map(key => runtime.actor(worker, key))
    for (const actor of workers) await actor.start('door')
    await runtime.pass(500)
    const working = await Promise.all(workers.map(async actor => (await actor.getSnapshot())?.context.worked))
    assert.deepEqual(working, [true, undefined, undefined])
    await runtime.pass(3_000)
    for (const actor of workers) assert.equal((await actor.getSnapshot())?.status, 'done')
  })

  test('a lock is held for any time, and passes over canceled workers', async () => {
    await using runtime = await opened([lock, worker])
    const door = runtime.actor(lock, 'door')
    const holder = async () => (await door.getSnapshot())?.context.holder
    for (const key of ['a', 'b', 'c']) await runtime.actor(worker, key).start('door')
    await runtime.actor(worker, 'a').quarantine('it stalls')
    await runtime.actor(worker, 'b').cancel('not needed')
    await runtime.pass(DAY)
    assert.equal(await holder(), 'a')
    await runtime.actor(worker, 'a').release()
    await runtime.pass(HOUR)
    assert.equal((await runtime.actor(worker, 'c').getSnapshot())?.status, 'done')
    for await (const { error } of runtime.deadLetters.list()) assert.fail(error.message)
  })

  test('a subscription from January 31 is billed on the last day of each month', async () => {
    const since = new Date('2026-01-31')
    await using runtime = await createTestRuntime({
      actors: [subscription],
      activities: { charge: quiet },
      now: since.toISOString(),
    })
    await runtime.actor(subscription, 'ann').start({ cents: 900, months: 0, since })
    for (const [month, days] of [28, 31, 30, 31].entries()) {
      await runtime.advance(days * DAY - 1)
      assert.equal(runtime.calls('charge').length, month + 1)
      await runtime.advance(1)
      assert.equal(runtime.calls('charge').length, month + 2)
    }
  })

  test('a subscription with a past date from JSON is billed once, and then on its day', async () => {
    await using runtime = await createTestRuntime({ actors: [subscription], activities: { charge: quiet } })
    await runtime.actor(subscription, 'ann').start({ cents: 900, months: 0, since: '2025-06-15' })
    await runtime.advance(14 * DAY - 1)
    assert.equal(runtime.calls('charge').length, 1)
    await runtime.advance(1)
    assert.equal(runtime.calls('charge').length, 2)
  })

  test('an updatable timer', async () => {
    await using runtime = await opened([reminder])
    const actor = runtime.actor(reminder, 'r')
    await actor.start(new Date('2026-01-02'))
    await runtime.pass(HOUR)
    await actor.send({ type: 'MOVE', to: new Date('2026-01-05') })
    await runtime.pass(3 * DAY)
    assert.equal((await actor.getSnapshot())?.status, 'active')
    await runtime.pass(DAY)
    assert.deepEqual(await actor.output(), new Date('2026-01-05'))
  })

  test('a subscription billed every month', async () => {
    await using runtime = await opened([subscription], { charge: async () => {} })
    const actor = runtime.actor(subscription, 'ann')
    await actor.start({ cents: 900, months: 0, since: new Date('2026-01-01') })
    await runtime.pass(90 * DAY, 9)
    await actor.send({ type: 'CHANGE', cents: 1000 })
    await runtime.pass(31 * DAY, 3)
    await actor.send({ type: 'CANCEL' })
    assert.deepEqual(await actor.output(), { months: 5 })
    const charges = runtime.calls<{ cents: number }>('charge')
    assert.deepEqual(
      charges.map(call => call.input.cents),
      [900, 900, 900, 900, 1000],
    )
    assert.equal(new Set(charges.map(call => call.idempotencyKey)).size, 5)
  })
})

suite('the command of the README', () => {
  const results: Record<string, string> = {
    approval: "{ type: 'APPROVE', by: 'ann' }",
    batching: 'receive',
    chained: '3',
    children: "[ 'track box of tea', 'track box of salt' ]",
    conditional: '{ paid: 1500 }',
    debounce: 'Hello',
    'fan-out': "{ failed: [ 'bob' ] }",
    linked: 'cancelled',
    mutex: "[ 'a', 'b', 'c' ]",
    parallel: "{ carrier: 'dhl', price: 30 }",
    polling: 'late',
    saga: 'no car is available',
    sequential: 'ann@example.com-',
    subscription: '{ months: 3 }',
    timer: '2026-01-05T00:00:00.000Z',
  }
  const names = readdirSync(join(root, 'examples/workflows'))
    .filter(file => file.endsWith('.ts') && file !== 'run.ts')
    .map(file => basename(file, '.ts'))
  const programOf = (name: string) => join(root, `examples/workflows/${name}.ts`)
  const options = { cwd: root, timeout: TIMEOUT_MS, env: { ...process.env, FORCE_COLOR: '0' } }
  const node = async (...args: string[]) =>
    (await promisify(execFile)(process.execPath, args, options)).stdout

  slowTest('runs an example', async () => {
    assert.equal(await node(programOf('chained')), `result: ${results.chained}\n`)
  })

  // They share a process, since a start costs many times as much as a scenario.
  slowTest('prints the result of each example', async () => {
    const inTurn = `import { pathToFileURL } from 'node:url'
    for (const program of process.argv.splice(1)) {
      process.argv[1] = program
      await import(pathToFileURL(program))
    }`
    const printed = (await node('--input-type=module', '-e', inTurn, ...names.map(programOf)))
      .split('result: ')
      .slice(1)
    assert.equal(printed.length, names.length)
    for (const [at, name] of names.entries())
      assert.ok(printed[at]!.startsWith(results[name]!), `${name}: ${printed[at]}`)
  })
})

/** An activity that notes its inputs, and whose first call waits for `finish`. */
function slowAtFirst() {
  const inputs: unknown[] = []
  let [begin, finish] = [() => {}, () => {}]
  const begun = new Promise<void>(resolve => (begin = resolve))
  const finished = new Promise<void>(resolve => (finish = resolve))
  const run = ({ input }: { input: unknown }) => {
    inputs.push(input)
    begin()
    return finished
  }
  return { inputs, begun, finish, run }
}

test('debounce: saves the last edit of each burst, also one during a save or after the end', async () => {
  const save = slowAtFirst()
  await using runtime = await opened([draft], { save: save.run })
  const edit = (text: string) => runtime.actor(draft, 'd').send({ type: 'EDIT', text }, { start: {} })
  for (const text of ['a', 'ab']) await edit(text)
  const paused = runtime.advance(60_000)
  await save.begun
  await edit('during')
  save.finish()
  await paused
  await runtime.pass(HOUR)
  assert.equal(await runtime.actor(draft, 'd').output(), 'during')
  for (let count = 1; count <= 15; count++) {
    await edit(`${count}`)
    await runtime.pass(45_000, 1)
  }
  await runtime.pass(HOUR)
  assert.deepEqual(save.inputs, ['ab', 'during', '14', '15'])
})

test('batching: every comment is in one mail, also those that come while one is sent', async () => {
  const mail = slowAtFirst()
  await using runtime = await opened([digest], { mail: mail.run })
  const texts = Array.from({ length: 105 }, (_, index) => `${index}`)
  for (const text of texts)
    await runtime.actor(digest, 'ann').send({ type: 'COMMENT', text }, { start: undefined })
  mail.finish()
  await runtime.pass(HOUR - 4)
  assert.equal(mail.inputs.length, 2)
  await runtime.pass(4)
  assert.deepEqual(mail.inputs, [texts.slice(0, 50), texts.slice(50, 100), texts.slice(100)])
})
