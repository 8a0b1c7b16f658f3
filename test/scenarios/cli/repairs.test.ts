/** Repairs after a faulty deploy: dead letters by filter, and quarantine while the runtime is stopped. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { openJournal } from '#journal/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { type AnyDefinition, activity, createRuntime, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

function directory(t: TestContext, definition: AnyDefinition) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-repairs-'))
  t.after(() => rmSync(path, { recursive: true, maxRetries: 20 }))
  const start = () =>
    createRuntime({ actors: [definition], path, logger: listeningLogger(), limits: { stopMsMax: 500 } })
  const json = async (...args: string[]) => {
    const { stdout, stderr } = await perdure(path, ...args, '--json')
    assert.equal(stderr, '')
    return stdout
      .split('\n')
      .filter(Boolean)
      .map(line => JSON.parse(line))
  }
  return { path, start, json }
}

test('a dead letter whose error has no class of its own is shown and logged by its code', async t => {
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    types: { events: {} as { type: 'PAID' } },
    *run() {},
  })
  const { path, json } = directory(t, job)
  const logged: unknown[] = []
  const logger = {
    warn: ({ causes }: { causes?: object }) => void (causes && logged.push(causes)),
    error() {},
  }
  await using runtime = await createRuntime({ actors: [job], path, logger })
  await runtime.actor(job, 'a').start()
  await makeDeadLetter(runtime, 'job/a', { type: 'PAID' })
  await runtime.stop()
  assert.deepEqual(logged, [{ NotHandled: 1 }])
  const { stdout } = await perdure(path, 'dead', 'list', '--error', 'PerdureError')
  assert.match(stdout, /PAID +NotHandled: job\/a has ended/)
  assert.match((await perdure(path, 'dead', 'count')).stdout, /PAID +NotHandled/)
  assert.equal((await json('dead', 'count'))[0].error, 'PerdureError')
})

test('dead letters are counted, retried and dropped by type, error and time', async t => {
  let isFixed = false
  const add = assign(({ context, event }) => {
    if (event.n < 0) throw new RangeError('negative')
    if (!isFixed) throw new TypeError('a bug')
    return { seen: [...context.seen, event.n] }
  })
  const machine = createMachine({ context: { seen: [] as number[] }, on: { ADD: { actions: add as never } } })
  const list = defineMachine({ type: 'list', machine, create: () => undefined })
  const { path, start, json } = directory(t, list)
  await using runtime = await start()
  const actor = runtime.actor(list, 'a')
  for (const n of [1, -1, 2, 3]) await makeDeadLetter(runtime, 'list/a', { type: 'ADD', n })
  assert.deepEqual(await json('dead', 'count'), [
    { count: 3, type: 'list', event: 'ADD', error: 'TypeError' },
    { count: 1, type: 'list', event: 'ADD', error: 'RangeError' },
  ])
  assert.equal((await perdure(path, 'dead', 'drop')).code, 2)
  assert.equal((await perdure(path, 'dead', 'drop', '--before', '01/02/2026')).code, 2)
  assert.deepEqual(await json('dead', 'drop', '--before', '1h'), [])
  assert.deepEqual(await json('dead', 'drop', '--type', 'other'), [])
  isFixed = true
  const retried = await perdure(path, 'dead', 'retry', '--type', 'list', '--since', '2020-01-01')
  assert.match(retried.stdout, /4 matched, 1 failed\n$/)
  assert.equal(retried.code, 1)
  assert.deepEqual((await actor.getSnapshot())?.context.seen, [1, 2, 3])
  assert.equal((await json('dead', 'drop', '--error', 'rangeerror')).length, 1)
  assert.deepEqual(await json('dead', 'list'), [])
})

test('with the token of a list, dead letters that came later are left, and a changed list is refused', async t => {
  const fail = () => {
    throw new RangeError('a bug')
  }
  const machine = createMachine({ on: { ADD: { actions: assign(fail) } } })
  const list = defineMachine({ type: 'list', version: '1', machine })
  const { path, start, json } = directory(t, list)
  await using runtime = await start()
  await runtime.actor(list, 'a').start(undefined)
  const addLetter = (n: number) => makeDeadLetter(runtime, 'list/a', { type: 'ADD', n })
  const seenFlag = async () =>
    /add (--seen) (\S+)/.exec((await perdure(path, 'dead', 'list')).stderr)?.slice(1) ?? assert.fail()
  for (const n of [1, 2]) await addLetter(n)

  const outdated = await seenFlag()
  await perdure(path, 'dead', 'retry', (await json('dead', 'list'))[0].id)
  assert.match((await perdure(path, 'dead', 'retry', ...outdated)).stderr, /has changed since/)

  const confirmed = await seenFlag()
  await addLetter(3)
  assert.equal((await json('dead', 'drop', '--type', 'list', ...confirmed)).length, 2)
  assert.deepEqual(
    (await json('dead', 'list')).map(({ command }) => command.event.n),
    [3],
  )
})

test('history and problems show the bug of a suspended actor once, and why leads to all of it', async t => {
  const message = `a typo${', and more'.repeat(40)}: correct it`
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    *run({ receive }) {
      yield* receive('GO')
      throw new TypeError(message)
    },
  })
  const { path, start } = directory(t, job)
  await using runtime = await start()
  await runtime.actor(job, 'a').start()
  await assert.rejects(runtime.actor(job, 'a').ask({ type: 'GO' }), /suspended/)
  for (const args of [['history', 'job/a'], ['problems']]) {
    const { stdout } = await perdure(path, ...args)
    assert.equal(stdout.match(/a typo/g)?.length, 1, stdout)
  }
  await runtime.actor(job, 'a').send({ type: 'GO' })
  assert.match((await perdure(path, 'why', 'job/a')).stderr, /'perdure get job\/a' shows more/)
  assert.match((await perdure(path, 'get', 'job/a')).stdout, /correct it, since .*; 1 command is held/)
})

test('an actor is quarantined and released while no runtime runs', async t => {
  const attempts: number[] = []
  let result = gate()
  const work = activity(({ attempt }) => {
    attempts.push(attempt)
    return result.opened
  })
  const child = createMachine({
    initial: 'working',
    states: { working: { invoke: { src: work, onDone: 'done' } }, done: { type: 'final' } },
  })
  const machine = createMachine({
    initial: 'busy',
    states: {
      busy: { tags: 'open', invoke: { id: 'c', src: child, onDone: 'done' } },
      done: { type: 'final' },
    },
  })
  const job = defineMachine({ type: 'job', machine, attributes: () => ({ owner: 'ann' }) })
  const { path, start, json } = directory(t, job)
  {
    await using runtime = await start()
    await runtime.actor(job, 'a').start(undefined)
    await until(() => attempts.length === 1 || undefined)
  }
  result = gate()
  assert.equal((await perdure(path, 'quarantine', 'job/none', 'why')).code, 1)
  await json('quarantine', 'job/a', 'a bug')
  assert.equal(
    (await json('list', 'job', '--quarantined', '--tag', 'open', '--where', 'owner=ann')).length,
    1,
  )
  {
    await using runtime = await start()
    await assert.rejects(runtime.actor(job, 'a').ask({ type: 'ANY' }), /a bug/)
    assert.match(JSON.stringify(await json('get', 'job/a/c')), /a bug/)
    assert.deepEqual(attempts, [1])
    await json('release', 'job/a')
    await until(() => attempts.length === 2 || undefined)
    await json('quarantine', 'job/a', 'again')
    result.open()
  }
  writeFileSync(join(path, 'holder.json'), '{}')
  await json('release', 'job/a')
  assert.ok(existsSync(join(path, 'holder.json')), 'the next runtime still learns of a kill')
  {
    await using runtime = await start()
    await runtime.actor(job, 'a').waitFor('done')
  }
  assert.deepEqual(attempts, [1, 1], 'the orderly stop used up no attempt, and the held result was applied')
  const journal = openJournal({ path, readOnly: true })
  const { differences } = verifyJournal(journal, new Bindings([job]), limits)
  journal.close()
  assert.deepEqual(differences, [])
})
