import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { openJournal } from '#journal/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { activity, type Client, connect, defineWorkflow, ref } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

const DAY = 86_400_000

const double = activity(async ({ input }: { input: number }) => input * 2)
const fail = activity(
  async ({ input }: { input: string }): Promise<never> => {
    throw Object.assign(new Error(input), { name: 'Declined', code: 'card' })
  },
  { retry: { nonRetryable: ['card'] } },
)

suite('a workflow', () => {
  test('runs its steps, and resumes after each crash', async () => {
    const sums = defineWorkflow({
      type: 'sums',
      version: '1',
      actors: { double },
      types: { context: {} as { sum: number } },
      context: { sum: 0 },
      *run({ double, all, sleep, context }, { from }: { from: number }) {
        context.sum += yield* double(from)
        yield* sleep(DAY)
        const [a, b] = yield* all([double(1), double(2)])
        context.sum += a + b
        yield* sleep(new Date(Date.now() + DAY))
        return { sum: context.sum, days: new Date().getUTCDate() }
      },
    })
    await using runtime = await createTestRuntime({ actors: [sums] })
    const actor = runtime.actor(sums, 's')
    await actor.start({ from: 5 })
    await runtime.advance(0)
    await runtime.crash()
    assert.equal((await actor.getSnapshot())?.context.sum, 10)
    assert.equal((await actor.getSnapshot())?.value, 'sleep')
    await runtime.crash()
    await runtime.advance(DAY)
    await runtime.crash()
    await runtime.advance(DAY)
    assert.deepEqual(await actor.output(), { sum: 16, days: 3 })
    assert.deepEqual(
      runtime.calls('double').map(call => call.input),
      [5, 1, 2],
    )
  })

  test('receives timely events, buffers early ones, and times out on missing ones', async () => {
    const asked = defineWorkflow({
      type: 'asked',
      version: '1',
      types: { events: {} as { type: 'YES'; by: string } | { type: 'NO' } | { type: 'LATER' } },
      *run({ receive }) {
        const first = yield* receive(['YES', 'NO'])
        const second = yield* receive('LATER', { timeoutMs: 0 })
        const third = yield* receive('NO', { timeoutMs: DAY })
        return [first, second, third]
      },
    })
    await using runtime = await createTestRuntime({ actors: [asked] })
    const actor = runtime.actor(asked, 'a')
    await actor.start()
    assert.ok((await actor.getSnapshot())?.hasTag('YES'))
    assert.equal((await actor.waitFor('#YES')).value, 'receive')
    assert.equal((await actor.waitFor('receive')).value, 'receive')
    await actor.send({ type: 'LATER' })
    await runtime.crash()
    await actor.send({ type: 'YES', by: 'ann' })
    await runtime.crash()
    await runtime.advance(DAY)
    assert.deepEqual(await actor.output(), [{ type: 'YES', by: 'ann' }, { type: 'LATER' }, undefined])
  })

  test('can catch the error of a failed step and compensate', async () => {
    const saga = defineWorkflow({
      type: 'saga',
      version: '1',
      actors: { double, fail },
      *run({ double, fail, all }) {
        yield* double(1)
        try {
          yield* all([double(2), fail('no')])
        } catch (error) {
          const { name, code, message } = error as Error & { code: string }
          yield* double(-1)
          return [name, code, message]
        }
        return []
      },
    })
    await using runtime = await createTestRuntime({ actors: [saga] })
    const actor = runtime.actor(saga, 's')
    await actor.start()
    await runtime.advance(0)
    assert.deepEqual(await actor.output(), ['Declined', 'card', 'no'])
  })

  test('takes the winner of a race and stops the others, whose finally blocks run steps', async () => {
    const racing = defineWorkflow({
      type: 'racing',
      version: '1',
      actors: { double },
      types: { events: {} as { type: 'CANCEL' } },
      *run({ double, race, receive, sleep }) {
        function* slow() {
          try {
            yield* sleep(DAY)
          } finally {
            yield* double(7)
          }
        }
        const { first } = yield* race({ slow: slow(), cancelled: receive('CANCEL') })
        return first
      },
    })
    await using runtime = await createTestRuntime({ actors: [racing] })
    const actor = runtime.actor(racing, 'r')
    await actor.start()
    await runtime.crash()
    await actor.send({ type: 'CANCEL' })
    await runtime.advance(0)
    assert.equal(await actor.output(), 'cancelled')
    assert.equal(runtime.calls('double').length, 1)
  })

  test('runs allSettled with limited concurrency, and collects the failures', async () => {
    const many = defineWorkflow({
      type: 'many',
      version: '1',
      actors: { double, fail },
      *run({ double, fail, allSettled }) {
        const steps = [1, 2, 3].flatMap(n => [double(n), fail(`no ${n}`)])
        const results = yield* allSettled(steps, { concurrency: 2 })
        return results.map(one => (one.status === 'fulfilled' ? one.value : one.reason.message))
      },
    })
    await using runtime = await createTestRuntime({ actors: [many] })
    const actor = runtime.actor(many, 'm')
    await actor.start()
    await runtime.crash()
    await runtime.advance(0)
    assert.deepEqual(await actor.output(), [2, 'no 1', 4, 'no 2', 6, 'no 3'])
  })

  test('continues as new, with the same random numbers with and without crashes', async () => {
    const forever = defineWorkflow({
      type: 'forever',
      version: '1',
      types: { events: {} as { type: 'NEXT' }, context: {} as { dice: number[] } },
      context: { dice: [] },
      *run({ receive, continueAsNew, context }, round: number) {
        context.dice.push(Math.random())
        if (round === 3) return context.dice
        yield* receive('NEXT')
        context.dice.push(Math.random())
        yield* receive('NEXT', { timeoutMs: DAY })
        yield* continueAsNew(round + 1)
        return []
      },
    })
    const run = async (crash: boolean) => {
      await using runtime = await createTestRuntime({ actors: [forever] })
      const actor = runtime.actor(forever, 'f')
      await actor.start(1)
      const seen: unknown[] = []
      for (let n = 0; n < 4; n++) {
        if (crash) await runtime.crash()
        await actor.send({ type: 'NEXT' })
        seen.push((await actor.getSnapshot())?.context.dice)
      }
      return [...seen, await actor.output()]
    }
    assert.deepEqual(await run(true), await run(false))
  })

  test('calls machines and other workflows, and sends events to other actors', async () => {
    const light = setup({
      types: { input: {} as number, output: {} as number, context: {} as { n: number } },
    }).createMachine({
      context: ({ input }) => ({ n: input }),
      initial: 'on',
      states: { on: { after: { 1000: 'off' } }, off: { type: 'final' } },
      output: ({ context }) => context.n + 1,
    })
    const inner = defineWorkflow({
      type: 'inner',
      version: '1',
      actors: { light },
      types: { events: {} as { type: 'HELLO' } },
      *run({ light, receive }, n: number) {
        const lit = yield* light(n)
        yield* receive('HELLO', { timeoutMs: 0 })
        return lit
      },
    })
    const outer = defineWorkflow({
      type: 'outer',
      version: '1',
      actors: { inner },
      *run({ inner, all, sendTo, key }) {
        sendTo(ref<{ type: 'HELLO' }>('inner', key), { type: 'HELLO' })
        return yield* all([inner(1), inner(2)])
      },
    })
    await using runtime = await createTestRuntime({ actors: [outer, inner] })
    await runtime.actor(inner, 'o').start(5)
    const actor = runtime.actor(outer, 'o')
    await actor.start()
    await runtime.crash()
    await runtime.advance(1000)
    assert.deepEqual(await actor.output(), [2, 3])
    assert.equal(await runtime.actor(inner, 'o').output(), 6)
  })
})

suite('a workflow whose code changes while it runs', () => {
  const versions = (greets: boolean) =>
    defineWorkflow({
      type: 'guest',
      version: '1',
      types: { events: {} as { type: 'GO' }, context: {} as { seen: string[] } },
      context: { seen: [] },
      *run({ receive, patched, context }) {
        yield* receive('GO')
        if (greets && patched('greet')) context.seen.push('hello')
        yield* receive('GO')
        if (greets && patched('part')) context.seen.push('bye')
        yield* receive('GO')
        return context.seen
      },
    })

  test('applies patches that it has not passed yet, and replays to the same state', async () => {
    const path = mkdtempSync(join(tmpdir(), 'perdure-patched-'))
    const [before, after] = [versions(false), versions(true)]
    try {
      const old = await createRuntime({ actors: [before], path })
      await old.actor(before, 'early').start()
      await old.actor(before, 'early').send({ type: 'GO' })
      await old.stop()
      const runtime = await createRuntime({ actors: [after], path })
      await runtime.actor(after, 'late').start()
      for (const [key, left] of [
        ['early', 2],
        ['late', 3],
      ] as const)
        for (let n = 0; n < left; n++) await runtime.actor(after, key).send({ type: 'GO' })
      assert.deepEqual(await runtime.actor(after, 'early').output(), ['bye'])
      assert.deepEqual(await runtime.actor(after, 'late').output(), ['hello', 'bye'])
      await runtime.stop()
      const journal = openJournal({ path, readOnly: true })
      const { differences } = verifyJournal(journal, new Bindings([after]), limits)
      journal.close()
      assert.deepEqual(differences, [])
    } finally {
      rmSync(path, { recursive: true })
    }
  })
})

suite('a mistake in a workflow', () => {
  const refusal = async (run: (steps: never) => Generator, message: RegExp) => {
    const wrong = defineWorkflow({ type: 'wrong', version: '1', actors: { double }, run: run as never })
    await using runtime = await createTestRuntime({ actors: [wrong] })
    await assert.rejects(runtime.actor(wrong, 'w').start(undefined as never), { code: 'StepFailed', message })
  }
  type Tools = { double(n: unknown): Generator; sleep(ms: number): Generator; all(steps: unknown): Generator }

  test('is reported: a step that is not awaited', () =>
    refusal(
      function* ({ double, sleep }: Tools) {
        double(1)
        yield* sleep(5)
      } as never,
      /'double' was created but not awaited.*yield\* double/,
    ))

  test('is reported: yield without its asterisk', () =>
    refusal(
      function* ({ sleep }: Tools) {
        yield sleep(5)
      } as never,
      /yield\*/,
    ))

  test('is reported: an input that cannot be stored', () =>
    refusal(
      function* ({ double }: Tools) {
        yield* double(() => 1)
      } as never,
      /the input of 'double' cannot be stored/,
    ))

  test('is reported: an actor named like a built-in step', () => {
    assert.throws(
      () => defineWorkflow({ type: 'x', actors: { sleep: double } as never, *run() {} }),
      /actors.sleep: this is the name of a function that run gets/,
    )
  })
})

const talk = defineWorkflow({
  type: 'talk',
  version: '1',
  types: { events: {} as { type: 'SAY'; what: string }, context: {} as { said: string[] } },
  context: { said: [] },
  selectors: { words: ({ context }) => context.said.length },
  *run({ receive, context }, first: string) {
    context.said.push(first)
    context.said.push((yield* receive('SAY')).what)
    return context.said
  },
})

const host = defineWorkflow({
  type: 'host',
  version: '1',
  actors: { talk },
  *run({ talk, all }) {
    return yield* all([talk('one'), talk('two')])
  },
})

test('a child is addressed by its parent and its id, here and from another process', async () => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-child-'))
  const runtime = await createRuntime({ actors: [host], path })
  const remote = await connect({ actors: [host], path })
  try {
    await runtime.actor(host, 'h').start()
    const childOf = (client: Client, id: string) => client.actor(host, 'h').child(talk, id)
    for (const client of [runtime, remote]) {
      const second = await childOf(client, 'talk.2').getSnapshot()
      assert.deepEqual(
        [second?.value, second?.context, second?.hasTag('SAY')],
        ['receive', { said: ['two'] }, true],
      )
      await assert.rejects(childOf(client, 'talk').start('x'), {
        code: 'InvalidEvent',
        message: /started by their parent/,
      })
    }
    await childOf(remote, 'talk.2').send({ type: 'SAY', what: 'there' })
    const { snapshot } = await childOf(runtime, 'talk').ask({ type: 'SAY', what: 'here' })
    assert.equal(snapshot.status, 'done')
    assert.deepEqual(await childOf(remote, 'talk.2').output(), ['two', 'there'])
    assert.deepEqual(await runtime.actor(host, 'h').output(), [
      ['one', 'here'],
      ['two', 'there'],
    ])
  } finally {
    await remote[Symbol.asyncDispose]()
    await runtime.stop()
    rmSync(path, { recursive: true })
  }
})
