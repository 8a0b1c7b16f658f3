/** Idempotency keys across restores, data directories and changes of code. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { limits } from '#actors/limits/limits.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { Invocation } from '#actors/model/record.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { idempotencyKeyOf } from '#runtime/core/engine/step/calls/attempt-commands.ts'
import { keyHashesOf, keyNumberOf, shortHash } from '#runtime/core/engine/step/calls/key-hashes.ts'
import { replay } from '#runtime/core/engine/step/history/history.ts'
import type { StepResult } from '#runtime/core/engine/step/step-result.ts'
import { activity, createWorker, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { anyCharacter, anyValue } from '#test/support/any-value.ts'
import { BackupFixture } from '#test/support/bank.ts'
import { fewRuns } from '#test/support/effort.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { until } from '#test/support/until.ts'
import { keysOf, pay, signingWallet, wallet } from '#test/support/wallet.ts'

test('after a restore a call gets a used key only if it is the same call', async t => {
  const fixture = await BackupFixture.open(t, [wallet])
  const original = await fixture.start('original')
  await keysOf(original, 'pay', { to: 'eve' })
  await original.backup(fixture.path('backup'))
  const [ann] = await keysOf(original, 'pay', { to: 'ann', cents: 100 })
  const afterRestore = async (name: string, how: 'pay' | 'refund', input: object) => {
    await restoreAndResume(fixture.path('backup'), fixture.path(name))
    return (await keysOf(await fixture.start(name), how, input))[0]
  }
  assert.equal(await afterRestore('same', 'pay', { cents: 100, to: 'ann' }), ann)
  assert.notEqual(await afterRestore('other input', 'pay', { to: 'bob', cents: 5 }), ann)
  assert.notEqual(await afterRestore('other activity', 'refund', { to: 'ann', cents: 100 }), ann)
  await fixture.stopAll()
  assert.ok(fixture.verify('same') > 0)
})

test('each item has a key of its own, which does not depend on the other items', async t => {
  const fixture = await BackupFixture.open(t, [wallet])
  const original = await fixture.start('original')
  await keysOf(original, 'pay', 'eve')
  await original.backup(fixture.path('backup'))
  const many = Array.from({ length: 40 }, () => 'ann')
  const before = await keysOf(original, 'payAll', [...many, 'bob'])
  await restoreAndResume(fixture.path('backup'), fixture.path('restored'))
  const after = await keysOf(await fixture.start('restored'), 'payAll', [...many, 'carl'])
  assert.deepEqual(after.slice(0, -1), before.slice(0, -1))
  assert.equal(new Set([...before, ...after]).size, many.length + 2)
})

test('two data directories share no key, and two test runtimes give the same', async t => {
  const actors = [wallet]
  const keyIn = async (client: Parameters<typeof keysOf>[0]) => (await keysOf(client, 'pay', 'ann'))[0]!
  const fixture = await BackupFixture.open(t, actors)
  const one = await keyIn(await fixture.start('one'))
  assert.notEqual(await keyIn(await fixture.start('other')), one)
  assert.match(one, /^wallet\/w:1\.\d{15}\.\d{15}$/)
  await using first = await createTestRuntime({ actors })
  await using second = await createTestRuntime({ actors })
  assert.equal(await keyIn(first), await keyIn(second))
})

test('a call keeps its key from the runtime to a worker, through a restore', async t => {
  const keys: string[] = []
  const mailWith = (run: () => Promise<string>) =>
    activity(
      ({ idempotencyKey }) => {
        keys.push(idempotencyKey)
        return run()
      },
      { queue: 'mail' },
    )
  const actors = { mail: mailWith(() => new Promise(() => {})) }
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    actors,
    *run({ mail }) {
      return yield* mail(undefined)
    },
  })
  const fixture = await BackupFixture.open(t, [job])
  const original = await fixture.start('original')
  await original.actor(job, 'j').start(undefined)
  await until(() => keys[0])
  await original.backup(fixture.path('backup'))
  await restoreAndResume(fixture.path('backup'), fixture.path('restored'))
  const restored = await fixture.start('restored', { queues: 'elsewhere' })
  const activities = { mail: mailWith(async () => 'sent') }
  await using _ = await createWorker({ path: fixture.path('restored'), queue: 'mail', activities })
  assert.equal(await restored.actor(job, 'j').output(), 'sent')
  assert.deepEqual(keys, [keys[0], keys[0]])
})

test('after a restore a token does not complete another call at the same position', async t => {
  const tokens: string[] = []
  const signing = signingWallet(tokens)
  const fixture = await BackupFixture.open(t, [signing])
  const original = await fixture.start('original')
  await original.actor(signing, 'w').start(undefined)
  await original.backup(fixture.path('backup'))
  await original.actor(signing, 'w').send({ type: 'SIGN', what: '100 to Ann' })
  const ann = await until(() => tokens[0])
  await restoreAndResume(fixture.path('backup'), fixture.path('restored'))
  const restored = await fixture.start('restored')
  await restored.actor(signing, 'w').send({ type: 'SIGN', what: '5 to Bob' })
  const bob = await until(() => tokens[1])
  await assert.rejects(restored.attempt(ann).heartbeat(1), { code: 'NotFound' })
  await assert.rejects(restored.attempt(ann).complete('signed for Ann'), { code: 'NotFound' })
  await restored.attempt(bob).heartbeat(1)
  await restored.attempt(bob).complete('signed for Bob')
  assert.equal(await restored.actor(signing, 'w').output(), 'signed for Bob')
  await fixture.stopAll()
  assert.ok(fixture.verify('restored') > 0)
})

const paying = (cents: number) =>
  new Bindings([
    defineWorkflow({
      type: 'order',
      version: '1',
      actors: { pay },
      *run({ pay }) {
        yield* pay(cents)
      },
    }),
  ])

function started(format: number) {
  const deps = {
    position: 7,
    now: 0,
    limits,
    bindings: paying(1),
    format,
    storeId: 'a',
    sendsMax: 9,
    sendsBytesMax: 999,
  }
  const application = applyCommand(
    undefined,
    { kind: 'start', commandId: 'c', target: 'order/o', input: undefined },
    deps,
  )
  assert.equal(application.kind, 'applied')
  return application
}

function keyAfter(application: StepResult): string {
  assert.equal(application.kind, 'applied')
  const { record } = application.instance
  return idempotencyKeyOf(record, itemsOf(record.invocations)[0]!, 0)
}

test('a replay gives a call its key, also if the code now computes another input', () => {
  const live = started(PAST_FORMAT_OF.storedKeys)
  assert.equal(keyAfter(replay(undefined, live.entry, paying(2), limits)), keyAfter(live))
})

test('a call that began before format 6 has the key of its position, also in a replay', () => {
  const live = started(PAST_FORMAT_OF.storedKeys - 1)
  assert.equal(keyAfter(live), 'order/o:7.1.0')
  assert.equal(keyAfter(replay(undefined, live.entry, paying(1), limits)), 'order/o:7.1.0')
})

test('a key has the plain hash of its store, name and input, also of an input that changes in place', async () => {
  const name = fc.oneof(fc.constantFrom('a', 'b', 'é'.repeat(3_000)), fc.string({ unit: anyCharacter }))
  const input: { value?: unknown } = {}
  await fc.assert(
    fc.property(name, name, fc.array(anyValue, { minLength: 1, maxLength: 3 }), (storeId, src, values) => {
      const invocation = { src, tasks: values.map(() => ({ input })) } as unknown as Invocation
      for (const value of [...values, 0]) {
        input.value = value
        const hashes = values.map((_, index) => shortHash([storeId, src, index, 0, input]))
        const keyHashes = keyHashesOf(storeId, invocation)
        assert.equal(keyHashes, hashes.join(''))
        assert.deepEqual(
          hashes.map((_, index) => keyNumberOf({ ...invocation, keyHashes }, index)),
          hashes.map(hash => String(1e14 + Buffer.from(hash, 'base64url').readUIntBE(0, 6))),
        )
      }
    }),
    { seed: 1, numRuns: fewRuns(4_000) },
  )
})
