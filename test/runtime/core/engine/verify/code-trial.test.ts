import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { assertRunsReplay, type RunOwner } from '#runtime/core/engine/verify/code-trial.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import {
  type AnyDefinition,
  createRuntime,
  defineMachine,
  defineWorkflow,
  each,
  type Runtime,
  type RuntimeOptions,
} from '#runtime/index.ts'
import { parcelWith, shipped, startParcels } from '#test/support/parcels.ts'
import { createRuntime as createRuntimeHere } from '#test/support/runtime-here.ts'
import { until, untilEqual } from '#test/support/until.ts'

/** Runtimes on one directory, and what they log. */
function directory(t: TestContext) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-trial-'))
  const runtimes: Runtime[] = []
  t.after(async () => {
    for (const runtime of runtimes) await runtime.stop()
    rmSync(path, { recursive: true, force: true })
  })
  const logged: { message: string }[] = []
  const note = (fields: object, message: string) => logged.push({ ...fields, message })
  const logger = { info: note, warn: note, error: note }
  const starter = (create: typeof createRuntimeHere, base: Partial<RuntimeOptions>) => {
    return async (one: AnyDefinition, options: Partial<RuntimeOptions> = {}) => {
      runtimes.push(await create({ actors: [one], path, logger, verify: false, ...base, ...options }))
      return runtimes.at(-1)!
    }
  }
  return {
    take: starter(createRuntime, { ifHeld: 'take', authorize: () => true }),
    start: starter(createRuntimeHere, {}),
    logged,
  }
}

/** Tries the code on a runtime, as a takeover does, and counts the requests. */
async function tryOn(runtime: Runtime, one: AnyDefinition, onRun = () => {}): Promise<number> {
  let requests = 0
  const owner = new Proxy((runtime as EmbeddedRuntime).api, {
    get: (api, verb: 'list') => (input: object) => {
      requests++
      if (String(verb) === 'waitingRun') onRun()
      return api[verb](input)
    },
  }) as RunOwner
  const logger = { warn: (_: object, message: string) => assert.fail(message), error() {} }
  // The time limit is no subject of these tests.
  const clock = Object.assign(new SystemClock(), { after: () => () => {} })
  await assertRunsReplay([owner], { bindings: new Bindings([one]), clock, logger })
  return requests
}

test('a takeover that breaks waiting runs is refused, runs nothing, and leaves the old code serving', async t => {
  const { take, logged } = directory(t)
  const [before, after] = [parcelWith(['charge']), parcelWith(['mail', 'charge'])]
  const old = await take(before.parcel)
  await startParcels(old, before.parcel, ['a', 'b', 'c'])
  logged.length = 0
  await assert.rejects(take(after.parcel), {
    code: 'InvalidDefinition',
    message: /3 of 3 waiting runs.*\nparcel\/a, parcel\/b, parcel\/c: .*'charge.*'mail.*\n.*acceptBrokenRuns/,
  })
  assert.deepEqual([after.calls, logged], [[], []])
  assert.deepEqual(await shipped(old, before.parcel, ['a', 'b', 'c']), ['a', 'b', 'c'])
})

test('the log says so if the owner cannot replay the runs that the new code breaks', async t => {
  const { parcel } = parcelWith(['charge'])
  const runtime = await directory(t).start(parcel)
  await startParcels(runtime, parcel, ['a'])
  const { api } = runtime as EmbeddedRuntime
  const owner: RunOwner = {
    ...api,
    waitingRun: request =>
      request.withReplay ? Promise.reject(new Error('no reply')) : api.waitingRun(request),
  }
  const reasons: unknown[] = []
  const logger = { warn: (fields: object) => void reasons.push(Object(fields).reason), error() {} }
  const bindings = new Bindings([parcelWith(['mail', 'charge']).parcel])
  await assert.rejects(assertRunsReplay([owner], { bindings, clock: new SystemClock(), logger }), /parcel\/a/)
  assert.deepEqual(reasons, ['no reply'])
})

test('a takeover with code that fits is accepted', async t => {
  const { take } = directory(t)
  const [before, after] = [parcelWith(['charge']), parcelWith(['charge'], ['mail'])]
  await startParcels(await take(before.parcel), before.parcel, ['a'])
  const runtime = await take(after.parcel)
  assert.deepEqual([await shipped(runtime, after.parcel, ['a']), after.calls], [['a'], ['mail']])
})

test('a forced takeover suspends its runs, which block no later deploy; it can be rolled back', async t => {
  const { take } = directory(t)
  const [first, second] = [parcelWith(['charge']).parcel, parcelWith(['mail', 'charge']).parcel]
  await startParcels(await take(first), first, ['a', 'b', 'c'])
  const forced = await take(second, { acceptBrokenRuns: true })
  await startParcels(forced, second, ['d'])
  await untilEqual(() => suspendedIn(forced), ['parcel/a', 'parcel/b', 'parcel/c'])

  await take(parcelWith(['mail', 'charge'], ['mail']).parcel)
  await assert.rejects(take(parcelWith(['mail', 'mail']).parcel), /1 of 4 waiting runs/)

  const back = await take(first)
  assert.deepEqual(await shipped(back, first, ['a', 'b', 'c']), ['a', 'b', 'c'])
  await untilEqual(() => suspendedIn(back), ['parcel/d'])
})

async function suspendedIn(runtime: Runtime): Promise<string[]> {
  const response = await runtime.fetch(new Request('http://localhost/actors?quarantined=true'))
  return Object(await response.json()).actors.map(({ id }: { id: string }) => id)
}

function shopWith(child: AnyDefinition) {
  const machine = setup({ actors: { parcels: each(child as never) } }).createMachine({
    id: 'shop',
    invoke: { id: 'all', src: 'parcels', input: [1, 2] as never },
  })
  return defineMachine({ machine, version: '1' })
}

test('workflows below a machine, and long runs, are tried', async t => {
  const { start } = directory(t)
  const shop = shopWith(parcelWith(['charge']).parcel)
  const long = parcelWith(Array(200).fill('charge')).parcel
  const runtime = await start(shop, { actors: [shop, long] })
  await runtime.actor(shop, 's').start(undefined as never)
  await startParcels(runtime, long, ['long'])
  const { api } = runtime as EmbeddedRuntime
  for (const address of ['shop/s/all/0', 'shop/s/all/1'])
    await until(async () => (await api.get({ address }))?.tags[0])

  await tryOn(runtime, shopWith(parcelWith(['charge'], ['mail']).parcel))
  await tryOn(runtime, parcelWith(Array(200).fill('charge')).parcel)
  await assert.rejects(
    tryOn(runtime, shopWith(parcelWith(['mail']).parcel)),
    /shop\/s\/all\/0, shop\/s\/all\/1: /,
  )
  await assert.rejects(tryOn(runtime, parcelWith(Array(199).fill('charge')).parcel), /parcel\/long: /)
})

function claimWith(appeal: 'APPEAL' | 'SUE', version = '1', previous: AnyDefinition[] = []) {
  return defineWorkflow({
    type: 'claim',
    version,
    previous,
    types: { events: {} as { type: 'DECIDE' | 'APPEAL' | 'SUE' } },
    *run({ receive }, isRare: boolean) {
      yield* receive(isRare ? appeal : 'DECIDE')
    },
  })
}

test('the sample is bounded, and covers a rare waiting point and a rare version', async t => {
  const { start } = directory(t)
  const old = await start(claimWith('APPEAL'))
  await old.actor(claimWith('APPEAL'), 'old').start(true)
  await old.stop()
  const claim = claimWith('APPEAL', '2', [claimWith('APPEAL')])
  const runtime = await start(claim)
  await Promise.all(Array.from({ length: 2_000 }, (_, n) => runtime.actor(claim, `c${n}`).start(n === 1_111)))

  assert.ok((await tryOn(runtime, claim)) < 500)
  await assert.rejects(tryOn(runtime, claimWith('SUE', '2', [claimWith('APPEAL')])), /\nclaim\/c1111: /)
  await assert.rejects(tryOn(runtime, claimWith('APPEAL', '2', [claimWith('SUE')])), /\nclaim\/old: /)
})

test('with more runs than the sample holds, only the code that fits most of them is accepted', async t => {
  const { start } = directory(t)
  const [most, few] = [claimWith('APPEAL'), claimWith('SUE')]
  // Time passes between the deploys, and with each run that is tried.
  let now = Date.now()
  t.mock.method(SystemClock.prototype, 'now', () => now)
  const tick = () => (now += 20)
  for (const [claim, count] of [
    [most, 1_500],
    [few, 250],
  ] as const) {
    const runtime = await start(claim)
    const keys = Array.from({ length: count }, (_, n) => `${count}-${n}`)
    await Promise.all(keys.map(key => runtime.actor(claim, key).start(true)))
    if (claim === few) await tryOn(runtime, most, tick)
    await runtime.stop()
    now += 100
  }
  await assert.rejects(tryOn(await start(most), few, tick), /\nclaim\/1500-/)
})
