/** With `keepInput: false`, no view shows a call's input, although the journal keeps it so that the call can be repeated. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { inspect } from 'node:util'
import Database from 'better-sqlite3'
import { setup } from 'xstate'
import { verbNames, verbOf } from '#actors/contract/contract.ts'
import { markerOf } from '#actors/model/unstored-result.ts'
import { currentStateMessages } from '#runtime/addons/inspector/messages.ts'
import { letterView } from '#runtime/core/views/views.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import {
  type ActivityArguments,
  type ActivityOptions,
  type AnyDefinition,
  activity,
  createRuntime,
  defineMachine,
  defineWorkflow,
  each,
  NonRetryableError,
  step,
} from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { until } from '#test/support/until.ts'

const password = 'correct-horse-battery'
const input = { password }
const PAUSING = { retry: { initialMs: 1, pauseAfterMs: 10 } }

function signInOf(result: () => unknown, options: ActivityOptions = {}) {
  const run = async ({ input }: ActivityArguments<{ password: string }>) => {
    assert.equal(input.password, password)
    return result()
  }
  return activity(run, { ...options, keepInput: false })
}

const fail = (error: Error) => (): never => {
  throw error
}

/** Also looks into base64, and into bytes. */
function hasPassword(shown: unknown): boolean {
  const options = { depth: null, maxArrayLength: null, maxStringLength: null }
  const asText = (_: string, value: { type?: string; data?: number[] }) =>
    value instanceof Uint8Array || value?.type === 'Buffer'
      ? Buffer.from((value as { data?: [] }).data ?? (value as never)).toString()
      : value
  const text = typeof shown === 'string' ? shown : inspect(shown, options) + JSON.stringify(shown, asText)
  const encoded = text.match(/[\w+/-]{16,}/g) ?? []
  return text.includes(password) || encoded.some(run => Buffer.from(run, 'base64').includes(password))
}

async function sceneFor(t: TestContext, definition: AnyDefinition) {
  const { path, remove } = temporaryDirectory()
  const logged: unknown[] = []
  const note = (...line: unknown[]) => void logged.push(line)
  const runtime = await createRuntime({
    authorize: () => true,
    actors: [definition],
    path,
    logger: { warn: note, error: note },
  })
  t.after(() => runtime.stop().then(remove))
  const get = async (route: string) => (await runtime.fetch(new Request(`http://localhost${route}`))).text()

  /** Reads every route that needs only an actor, each past state, the handle's views, the inspector's, and the log. */
  async function assertHidden(key = 'a'): Promise<void> {
    const actor = runtime.actor(definition, key)
    const history = []
    for await (const entry of actor.history()) history.push(entry)
    const routes = verbNames
      .map(verbOf)
      .filter(({ http, stream }) => http.method === 'GET' && stream === undefined && http.open === undefined)
      .map(({ http }) => http.path.replace(':type', definition.type).replace(':key', key))
    const past = history.map(({ seq }) => `/actors/${actor.id}?atSeq=${seq}`)
    for (const route of [...routes, ...past, `/actors/${actor.id}/history?last=9`])
      assert.ok(!hasPassword(await get(route)), route)
    const instance = (runtime as EmbeddedRuntime).service.history.instance(actor.id)!
    const inspected = currentStateMessages(
      instance,
      { event: (event: object) => event, context: String } as never,
      true,
    )
    const views = {
      history,
      inspected,
      logged,
      pending: await actor.pending(),
      view: await (runtime as EmbeddedRuntime).api.get({ address: actor.id }),
    }
    for (const [name, shown] of Object.entries(views)) assert.ok(!hasPassword(shown), name)
  }

  /** Without a runtime, the command line does not even know the activity's options. */
  async function assertHiddenWhenStopped(): Promise<void> {
    await runtime.stop()
    for (const command of ['get', 'history', 'timeline', 'why', 'export']) {
      const { stdout } = await perdure(
        path,
        command,
        `${definition.type}/a`,
        ...(command === 'export' ? [] : ['--json']),
      )
      assert.ok(stdout !== '' && !hasPassword(stdout), command)
    }
    const db = new Database(join(path, 'journal.db'), { readonly: true })
    const rows = db.prepare('SELECT * FROM history').all()
    db.close()
    assert.ok(rows.length > 0 && !hasPassword(rows), 'the SQL view')
    assert.equal((await perdure(path, 'mentions', password)).code, 0, 'the files still have the input')
  }

  const untilShown = (text: string) =>
    until(async () => (await get(`/actors/${definition.type}/a`)).includes(text) || undefined)
  return { runtime, actor: runtime.actor(definition, 'a'), assertHidden, assertHiddenWhenStopped, untilShown }
}

const syncOf = (signIn: ReturnType<typeof signInOf>) =>
  defineWorkflow({
    type: 'sync',
    version: '1',
    actors: { signIn, signInAll: each(signIn) },
    *run({ signIn, signInAll }, isEach?: boolean) {
      yield* isEach ? signInAll([input, input]) : signIn(input)
    },
  })

for (const isEach of [false, true]) {
  test(`a paused call (${isEach ? 'in an each' : 'alone'})`, async t => {
    const scene = await sceneFor(t, syncOf(signInOf(fail(new Error('the vendor is down')), PAUSING)))
    await scene.actor.start(isEach)
    await scene.untilShown('"paused"')
    await scene.assertHidden()
    await scene.assertHiddenWhenStopped()
  })

  test(`a result that cannot be stored (${isEach ? 'in an each' : 'alone'})`, async t => {
    const scene = await sceneFor(t, syncOf(signInOf(() => new Response(''))))
    await scene.actor.start(isEach)
    await scene.actor.output()
    await scene.assertHidden()
    await scene.assertHiddenWhenStopped()
  })
}

test('a retry, a reset and a fork, each of which repeats the call with its input', async t => {
  let calls = 0
  const sync = syncOf(signInOf(() => ++calls > 1 || fail(new NonRetryableError('locked'))()))
  const scene = await sceneFor(t, sync)
  const { actor, runtime } = scene
  await actor.start(undefined)
  await assert.rejects(actor.output())
  await scene.assertHidden()
  await actor.retry()
  await actor.output()
  await actor.reset({ toSeq: 1, reason: 'a test', rerun: true })
  await actor.output()
  await actor.fork('b', { atSeq: 1, rerun: true })
  await runtime.actor(sync, 'b').output()
  assert.equal(calls, 4)
  for (const key of ['a', 'b']) await scene.assertHidden(key)
  assert.equal((await runtime.mentions([password])).actors.length, 2)
  await scene.assertHiddenWhenStopped()
})

test('an inline step that is repeated, because its result was needed and could not be stored', async t => {
  const given: unknown[] = []
  let end = () => {}
  const mayEnd = new Promise<void>(resolve => {
    end = resolve
  })
  const signIn = async ({ input }: { input: unknown }) =>
    given.push(input) === 1 ? new Response('') : mayEnd.then(() => ({ ok: true }))
  const welcome = defineWorkflow({
    type: 'welcome',
    version: '1',
    *run() {
      return (yield* step('signIn', signIn, { input, keepInput: false })).ok
    },
  })
  const scene = await sceneFor(t, welcome)
  await scene.actor.start(undefined)
  await scene.untilShown('"quarantine"')
  await scene.assertHidden()
  const retry = scene.actor.retry()
  await until(() => given.length > 1 || undefined)
  await scene.assertHidden().finally(end)
  await retry
  await scene.actor.output()
  assert.deepEqual(given, [input, input])
  await scene.assertHidden()
  await scene.assertHiddenWhenStopped()
})

test('a dead letter with the marker of a result that could not be stored', () => {
  const call = { id: 'signIn', activity: 'signIn', idempotencyKey: 'k', once: false, isInline: false }
  const output = markerOf({ ...call, reason: 'it is a Response', call: { input } })
  const command = { kind: 'result', target: 'sync/a', token: call, outcome: { status: 'done', output } }
  const letter = { id: '1-0', at: 0, position: 1, command, error: { name: 'Error', message: 'failed' } }
  assert.ok(hasPassword(letter))
  assert.ok(!hasPassword(letterView(letter as never)))
})

test("a machine's call, whose result is held because it could not be stored", async t => {
  const machine = setup({ actors: { signIn: signInOf(() => new Response('')) } }).createMachine({
    id: 'session',
    initial: 'signingIn',
    states: {
      signingIn: {
        invoke: {
          src: 'signIn',
          input: () => input,
          onDone: { guard: ({ event }) => (event.output as Response).ok, target: 'open' },
        },
      },
      open: {},
    },
  })
  const scene = await sceneFor(t, defineMachine({ machine, version: '1' }))
  await scene.actor.start(undefined)
  await scene.untilShown('"quarantine"')
  await scene.assertHidden()
  await scene.assertHiddenWhenStopped()
})
