/** Workflows whose code is wrong, or changes while they run: the mistake is named, and corrected code continues. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type AnyDefinition, activity, defineWorkflow } from '#runtime/index.ts'
import { engineFixture, lastStack, listeningLogger } from '#test/support/engine-fixture.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

const echo = activity(async ({ input }: { input: string }) => input)
const types = { events: {} as { type: 'GO' } | { type: 'NEXT' } }

function deploys(t: TestContext) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-mistakes-'))
  t.after(() => rmSync(path, { recursive: true }))
  return (definition: AnyDefinition) =>
    createRuntime({ actors: [definition], path, logger: listeningLogger() })
}

const waitingFor = (awaited: ('GO' | 'NEXT')[]) =>
  defineWorkflow({
    type: 'w',
    version: '1',
    types,
    *run({ receive }) {
      return (yield* receive(awaited)).type
    },
  })

test('a run whose receive was changed refuses the old event, and continues after a rollback', async t => {
  const deploy = deploys(t)
  const [first, renamed] = [waitingFor(['GO']), waitingFor(['NEXT'])]
  {
    await using runtime = await deploy(first)
    await runtime.actor(first, 'a').start()
  }
  {
    await using runtime = await deploy(renamed)
    await assert.rejects(runtime.actor(renamed, 'a').ask({ type: 'GO' }), /'receive GO'.*'receive NEXT'/)
  }
  await using runtime = await deploy(first)
  assert.equal((await runtime.actor(first, 'a').ask({ type: 'GO' })).snapshot.output, 'GO')
})

test('a patch calls an activity that was added to the version', async t => {
  const deploy = deploys(t)
  const first = waitingFor(['GO'])
  const patchedWith = (addedActors: 'echo'[]) =>
    defineWorkflow({
      type: 'w',
      version: '1',
      types,
      actors: { echo },
      addedActors,
      *run({ receive, echo, patched }) {
        const { type } = yield* receive('GO')
        return patched('echo') ? yield* echo('patched') : type
      },
    })
  {
    await using runtime = await deploy(first)
    await runtime.actor(first, 'a').start()
  }
  const second = patchedWith(['echo'])
  await using runtime = await deploy(second)
  await runtime.actor(second, 'a').send({ type: 'GO' })
  assert.equal(await runtime.actor(second, 'a').output(), 'patched')
})

test('a forgotten yield* after an activity fails output(), and its line is recorded', async () => {
  const forgetful = defineWorkflow({
    type: 'w',
    actors: { echo },
    *run({ echo }) {
      yield* echo('first')
      echo('forgotten')
    },
  })
  await using runtime = await engineFixture([forgetful])
  const actor = runtime.actor(forgetful, 'a')
  await actor.start()
  for (const when of ['before the mistake', 'after it'])
    await assert.rejects(actor.output(), { code: 'StepFailed', message: /yield\* echo/ }, when)
  assert.match(lastStack(runtime, 'w/a').split('\n')[1] ?? '', /steps\.test/)
})

test('a receive whose deadline has passed does not wait', async () => {
  const late = defineWorkflow({
    type: 'w',
    types,
    *run({ receive }) {
      return (yield* receive('GO', { timeoutMs: -5 })) ?? 'too late'
    },
  })
  await using runtime = await engineFixture([late])
  assert.equal((await runtime.actor(late, 'a').start()).snapshot.output, 'too late')
})

for (const [tool, args, message] of [
  ['sleep', ['1 day'], /a duration such as '30s' or '1h30m', found '1 day'/],
  ['receive', ['GO', 100], /timeoutMs.*found 100/],
  ['receive', ['GO', { timeout: 100 }], /timeoutMs.*found { timeout: 100 }/],
  ['race', [{ *trip() {} }], /call it, as in trip\(\)/],
] as const)
  test(`wrong arguments are named: ${message.source}`, async () => {
    const wrong = defineWorkflow({
      type: 'w',
      *run(tools) {
        yield* Reflect.apply(tools[tool], undefined, args)
      },
    })
    await using runtime = await engineFixture([wrong])
    await assert.rejects(runtime.actor(wrong, 'a').start(), { code: 'StepFailed', message })
  })

test('an async run is refused when it is defined', () => {
  for (const run of [async () => {}, async function* () {}])
    assert.throws(() => defineWorkflow({ type: 'w', run: run as never }), /yield\* in place of await/)
})
