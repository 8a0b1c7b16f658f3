import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import {
  type ActivityArguments,
  type AnyDefinition,
  activity,
  connect,
  createRuntime,
  createWorker,
  defineMachine,
  defineWorkflow,
  type Runtime,
  type RuntimeOptions,
} from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })

/** A workflow whose output says which code ran its activity. */
const greeterOf = (code: string) =>
  defineWorkflow({
    type: 'greeter',
    version: '1',
    actors: { greet: activity(async () => code) },
    *run({ greet }) {
      return yield* greet()
    },
  })
const greeter = greeterOf('none')

function directory() {
  const path = mkdtempSync(join(tmpdir(), 'perdure-shared-'))
  const started: AsyncDisposable[] = []
  const logged: string[] = []
  const log = (_: object, message: string) => void logged.push(message)
  let greetings = 0
  return {
    path,
    logged,
    async start(code: string, ifHeld: RuntimeOptions['ifHeld'], more: Partial<RuntimeOptions> = {}) {
      const actors = [counter, greeterOf(code), ...(more.actors ?? [])]
      const limits = { ...testLimits, remoteReplyMsMax: TIMEOUT_MS }
      const common = { path, ifHeld, limits, logger: { warn: log, error: log } }
      const runtime = await createRuntime({ authorize: () => true, ...common, ...more, actors })
      started.push(runtime)
      const runningCode = async () => {
        const handle = runtime.actor(greeter, `g-${greetings++}`)
        await handle.start(undefined)
        return handle.output()
      }
      return Object.assign(runtime, { runningCode })
    },
    startWorker: (code: string, at: { path: string } | { url: string } = { path }) =>
      createWorker({
        ...at,
        queue: 'names',
        activities: { name: activity(async () => code, { queue: 'names' }) },
        limits: { remoteAwayMsMax: TIMEOUT_MS, remoteReplyMsMax: TIMEOUT_MS },
        logger: { warn() {}, error() {} },
      }),
    async [Symbol.asyncDispose]() {
      await Promise.all(started.map(runtime => runtime[Symbol.asyncDispose]()))
      rmSync(path, { recursive: true, force: true })
    },
  }
}

suite("ifHeld: 'take'", () => {
  test('warns the old process that `can` lacks the new code, and answers its selectors', async t => {
    await using data = directory()
    const machine = setup({}).createMachine({
      id: 'gate',
      initial: 'closed',
      states: { closed: { on: { OPEN: 'open' } }, open: {} },
    })
    const gateOf = (version: string, previous: AnyDefinition[] = []) =>
      defineMachine({
        machine,
        version,
        previous,
        selectors: { opens: state => state.can({ type: 'OPEN' }) },
      })
    const gate = gateOf('1')
    const old = await data.start('old', 'take', { actors: [gate] })
    // A process warns once of each version, and may repeat this test.
    await data.start('new', 'take', { actors: [gateOf(`2-${data.path.slice(-6)}`, [gate])] })
    const handle = old.actor(gate, 'g')
    await handle.start(undefined)
    assert.equal(await handle.select('opens'), true)

    const snapshot = await handle.getSnapshot()
    const { mock } = t.mock.method(process, 'emitWarning', () => {})
    for (const type of ['OPEN', 'CLOSE']) assert.equal(snapshot?.can({ type }), false)
    assert.equal(mock.callCount(), 1)
    assert.match(String(mock.calls[0]?.arguments[0]), /lacks the code of gate@2/)
  })

  test('in a hot reload, stops the consumers and workers of the old code, unless the new code is refused', async () => {
    await using data = directory()
    const { path } = data
    const logger = { warn() {}, error() {} }
    const nameOf = (code: string) => activity(async () => code, { queue: 'names' })
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      actors: { name: nameOf('none') },
      *run({ name }) {
        return yield* name()
      },
    })
    const handledBy: string[] = []
    const load = async (code: string) => {
      const runtime = await data.start(code, 'take', { actors: [job], queues: 'elsewhere' })
      const worker = await createWorker({ path, queue: 'names', activities: { name: nameOf(code) }, logger })
      const client = await connect({ path, actors: [counter] })
      const groups = await Promise.all([runtime, client].map(one => one.consumerGroup('sums', counter)))
      const consumers = groups.map(group => group.consume(() => void handledBy.push(code)))
      const close = async () => void (await Promise.all([worker.stop(), client.close()]))
      return { runtime, consumers, [Symbol.asyncDispose]: close }
    }
    const work = async (runtime: Runtime, name: string) => {
      const keys = Array.from({ length: 10 }, (_, n) => `${name}-${n}`)
      await Promise.all(keys.map(key => runtime.actor(counter, key).send({ type: 'ADD', n: 1 })))
      await Promise.all(keys.map(key => runtime.actor(job, key).start()))
      const outputs = await Promise.all(keys.map(key => runtime.actor(job, key).output()))
      await until(() => handledBy.length >= keys.length || undefined)
      return new Set([...outputs, ...handledBy.splice(0)])
    }
    await using old = await load('old')
    await assert.rejects(data.start('broken', 'take', { actors: [job, job] }))
    assert.deepEqual(await work(old.runtime, 'before'), new Set(['old']))
    const group = await old.runtime.consumerGroup('sums', counter)
    await until(async () => (await group.status()).handled === 10 || undefined)

    await using next = await load('new')
    assert.deepEqual(await work(next.runtime, 'after'), new Set(['new']))
    assert.deepEqual(await Promise.all(old.consumers.map(({ closed }) => closed)), [undefined, undefined])
    assert.equal(data.logged.filter(message => message.includes('hot reload')).length, 1)
  })

  test('in hot reloads, acknowledges the event that the old code is handling', async () => {
    await using data = directory()
    const limits = { ...testLimits, remoteReplyMsMax: TIMEOUT_MS, stopMsMax: TIMEOUT_MS }
    const old = await data.start('old', 'take', { limits })
    const finishes: (() => void)[] = []
    const handler = () => new Promise<void>(resolve => void finishes.push(resolve))
    const consumer = (await old.consumerGroup('sums', counter)).consume(handler, { leaseMs: TIMEOUT_MS })
    await old.actor(counter, 'a').send({ type: 'ADD', n: 1 })
    await until(() => finishes.length > 0 || undefined)
    for (const code of ['second', 'third']) {
      await data.start(code, 'take')
      assert.equal(await old.runningCode(), code)
    }
    const group = await (await data.start('new', 'take')).consumerGroup('sums', counter)
    for (const finish of finishes) finish()
    await consumer.closed
    assert.equal((await group.status()).handled, 1)
  })

  test('in hot reloads that overlap, runs only the newest code and its consumers', async () => {
    await using data = directory()
    const handledBy: string[] = []
    const consume = async (runtime: Runtime, code: string) =>
      (await runtime.consumerGroup('sums', counter)).consume(() => void handledBy.push(code))
    const load = async (code: string) => {
      const runtime = await data.start(code, 'take')
      return { runtime, consumer: await consume(runtime, code) }
    }
    const [first, second, third] = await Promise.all([load('first'), load('second'), load('third')])
    const late = await consume(first.runtime, 'late')
    await Promise.all([first.consumer.closed, second.consumer.closed, late.closed])
    assert.equal(await third.runtime.runningCode(), 'third')
    for (const key of 'abcdef') await first.runtime.actor(counter, key).send({ type: 'ADD', n: 1 })
    await until(() => handledBy.length >= 6 || undefined)
    assert.deepEqual(new Set(handledBy), new Set(['third']))
  })

  test('in a hot reload that names the directory by a link, stops the consumers of the old code', async () => {
    await using data = directory()
    const old = await data.start('old', 'take', { path: join(data.path, 'data') })
    const consumer = (await old.consumerGroup('sums', counter)).consume(() => {})
    symlinkSync('data', join(data.path, 'link'))
    await data.start('new', 'take', { path: join(data.path, 'link') })
    assert.equal(data.logged.filter(message => message.includes('hot reload')).length, 1)
    assert.equal(await consumer.closed, undefined)
  })

  test('in a hot reload, stops a worker of the old code that is still starting', async () => {
    await using data = directory()
    await data.start('old', 'take')
    const [, worker] = await Promise.all([data.start('new', 'take'), data.startWorker('old')])
    await using _worker = worker
    assert.equal(data.logged.filter(message => message.includes('hot reload')).length, 1)
  })

  for (const when of ['before', 'after'])
    test(`in a hot reload, stops a worker whose URL first reaches this process ${when} it`, async t => {
      await using data = directory()
      const job = defineWorkflow({
        type: 'job',
        version: '1',
        actors: { name: activity(async () => 'none', { queue: 'names' }) },
        *run({ name }) {
          return yield* name()
        },
      })
      const load = (code: string) => data.start(code, 'take', { actors: [job], queues: 'elsewhere' })
      let loading = load('old')
      await loading
      const server = createServer(async (request, response) => (await loading).handler(request, response))
      t.after(() => server.close().closeAllConnections())
      await once(server.listen(0, '127.0.0.1'), 'listening')
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
      const starting = data.startWorker('old', { url })
      if (when === 'before') await starting
      loading = load('new')
      const runtime = await loading
      await using _old = await starting
      await using _new = await data.startWorker('new', { url })
      assert.equal(data.logged.filter(message => message.includes('hot reload')).length, 1)
      for (const key of 'abcd') {
        await runtime.actor(job, key).start()
        assert.equal(await runtime.actor(job, key).output(), 'new')
      }
    })

  test('in every hot reload, stops the consumers of a client that the program keeps', async () => {
    await using data = directory()
    await data.start('first', 'take')
    await using client = await connect({
      path: data.path,
      actors: [counter],
      limits: { remoteAwayMsMax: TIMEOUT_MS, remoteReplyMsMax: TIMEOUT_MS },
    })
    for (const code of ['second', 'third']) {
      const consumer = (await client.consumerGroup('sums', counter)).consume(() => {})
      await data.start(code, 'take')
      assert.equal(await consumer.closed, undefined)
    }
  })

  test('lets a worker that starts between two owners wait for the second', async () => {
    await using data = directory()
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      actors: { name: activity(async () => 'none', { queue: 'names' }) },
      *run({ name }) {
        return yield* name()
      },
    })
    await (await data.start('old', 'take')).stop()
    const [worker, runtime] = await Promise.all([
      data.startWorker('worker'),
      data.start('new', 'take', { actors: [job], queues: 'elsewhere' }),
    ])
    await using _worker = worker
    await runtime.actor(job, 'j').start()
    assert.equal(await runtime.actor(job, 'j').output(), 'worker')
  })

  test('runs the new code, while waits, subscriptions, consumers and workers of the old runtime go on in production', async t => {
    const { env } = process
    process.env = { ...env, NODE_ENV: 'production', PERDURE_ACCEPT_EPHEMERAL: 'true' }
    t.after(() => {
      process.env = env
    })
    await using data = directory()
    const double = activity(async ({ input }: ActivityArguments<number>) => 2 * input, { queue: 'math' })
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      actors: { double },
      *run({ double }) {
        return yield* double(21)
      },
    })
    const more = { actors: [job], queues: 'elsewhere' } as const
    const old = await data.start('old', 'take', more)
    await using _worker = await createWorker({
      path: data.path,
      queue: 'math',
      activities: { double },
      logger: { warn() {}, error() {} },
    })
    assert.equal(await old.runningCode(), 'old')
    const handle = old.actor(counter, 'c')
    const states: number[] = []
    const consumed = new Set<number>()
    handle.subscribe(({ context }) => states.push(context.n))
    ;(await old.consumerGroup('sums', counter)).consume(({ event }) => void consumed.add(event.n))
    // More subscriptions than a client of a directory may have by default.
    const many = Array.from({ length: 300 }, (_, n) => old.actor(counter, `many-${n}`).subscribe(() => {}))
    for (const subscription of many) subscription.unsubscribe()
    const keys = Array.from({ length: 20 }, (_, n) => `waited-${n}`)
    const outputs = Promise.all(keys.map(key => old.actor(counter, key).output()))
    assert.equal((await handle.send({ type: 'ADD', n: 1 })).durability, 'disk')

    const starting = data.start('new', 'take', more)
    const notes = Array.from({ length: 100 }, (_, n) => String(n))
    await Promise.all(notes.map(text => old.actor(counter, 'notes').send({ type: 'NOTE', text })))
    const next = await starting
    await next.actor(counter, 'c').send({ type: 'ADD', n: 2 })
    await handle.send({ type: 'ADD', n: 3 })
    await Promise.all(keys.map(key => next.actor(counter, key).send({ type: 'STOP' })))

    assert.equal(await old.runningCode(), 'new')
    assert.deepEqual((await old.actor(counter, 'notes').getSnapshot())?.context.notes, notes)
    assert.equal((await outputs).length, keys.length)
    await until(() => (consumed.size === 3 && states.at(-1) === 6) || undefined)
    assert.deepEqual(
      states.filter(n => n > 0),
      [1, 3, 6],
    )
    await old.actor(job, 'j').start(undefined)
    assert.equal(await old.actor(job, 'j').output(), 42)
  })

  test('leaves the directory to the old runtime if the new code is refused, or the new runtime cannot start', async () => {
    await using data = directory()
    const lamp = (version: string) =>
      defineMachine({ machine: setup({}).createMachine({ id: 'lamp' }), version })
    const old = await data.start('old', 'take', { actors: [lamp('1')] })
    await old.actor(lamp('1'), 'l').start(undefined)
    await assert.rejects(data.start('new', 'take', { actors: [lamp('2')] }), {
      code: 'InvalidDefinition',
    })
    assert.deepEqual(data.logged, [], 'it was not interrupted')

    const inspect = { actors: [{ type: 'misspelled' }], port: 0 }
    await assert.rejects(data.start('new', 'take', { inspect }), /misspelled/)
    await until(() => data.logged.find(line => /did not start: this one continues/.test(line)))
    assert.equal(await old.runningCode(), 'old')
  })

  test('lets runtimes that start together take turns; a replaced one takes a free directory when it is used', async () => {
    await using data = directory()
    const codes = ['a', 'b', 'c']
    const runtimes = await Promise.all(codes.map(code => data.start(code, 'take')))
    const owners = new Set(await Promise.all(runtimes.map(runtime => runtime.runningCode())))
    assert.equal(owners.size, 1)
    const owner = codes.indexOf([...owners][0]!)
    await runtimes[owner]!.stop()
    const other = (owner + 1) % codes.length
    assert.notEqual(await runtimes[other]!.runningCode(), codes[owner])
  })

  test('stores and reads blobs as the owner and as a client, also over HTTP', async () => {
    await using data = directory()
    const echo = defineWorkflow({
      type: 'echo',
      version: '1',
      *run({ sleep }, file: Blob) {
        yield* sleep(1)
        return file
      },
    })
    const old = await data.start('old', 'take', { actors: [echo] })
    const next = await data.start('new', 'take', { actors: [echo] })
    for (const [key, runtime] of Object.entries({ old, next })) {
      await runtime.actor(echo, key).start(new Blob([key]))
      assert.equal(await (await runtime.actor(echo, key).output()).text(), key)
      const hash = createHash('sha256').update(key).digest('hex')
      assert.equal(await (await runtime.fetch(new Request(`http://shop.test/api/blobs/${hash}`))).text(), key)
    }
  })

  test('is refused by a holder without ifHeld, which goes on', async () => {
    await using data = directory()
    const plain = await data.start('plain', undefined)
    await assert.rejects(data.start('new', 'take'), {
      code: 'DirectoryHeld',
      message: /started without ifHeld/,
    })
    await assert.rejects(data.start('new', 'fail'), {
      code: 'DirectoryHeld',
      message: /ifHeld: 'share' or 'take'/,
    })
    assert.equal(await plain.runningCode(), 'plain')
  })
})

suite("ifHeld: 'share'", () => {
  test('is a client until the owner stops, and then the owner without being used', async () => {
    await using data = directory()
    const owner = await data.start('first', undefined, { metrics: true })
    const standby = await data.start('second', 'share')
    assert.equal(await standby.runningCode(), 'first')
    assert.match(await standby.metrics(), /^perdure_/m)
    assert.equal((await standby.fetch(new Request('http://shop.test/readyz'))).status, 200)
    await owner.stop()
    await using _client = await until(() => connect({ actors: [counter], path: data.path }))
    assert.equal(await standby.runningCode(), 'second')
  })

  test('applies the commands that it has accepted before it stops, and releases the directory', async () => {
    await using data = directory()
    const runtime = await data.start('first', 'share')
    const sent = Array.from({ length: 200 }, () => runtime.actor(counter, 'c').send({ type: 'ADD', n: 1 }))
    await runtime.stop()
    await Promise.all(sent)
    await assert.rejects(runtime.actor(counter, 'c').getSnapshot(), { code: 'Unavailable' })
    const next = await data.start('second', 'fail')
    assert.equal((await next.actor(counter, 'c').getSnapshot())?.context.n, 200)
  })

  test('refuses an unknown value, and options or a holder without a control socket', async () => {
    await using data = directory()
    await assert.rejects(data.start('a', 'wait' as never), /expected 'fail', 'take' or 'share', found wait/)
    await assert.rejects(
      data.start('a', 'share', { control: false }),
      /cannot be combined with control: false/,
    )
    await data.start('a', 'fail', { control: false })
    const limits = { remoteAwayMsMax: 50, stopMsMax: 0 }
    await assert.rejects(data.start('b', 'share', { limits }), {
      code: 'DirectoryHeld',
      message: /control: false/,
    })
  })
})
