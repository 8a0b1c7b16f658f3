/** In an actor's code, `crypto` gives real randomness, which the entry records and no view shows. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { inspect } from 'node:util'
import Database from 'better-sqlite3'
import { assign, createMachine } from 'xstate'
import { z } from 'zod'
import { verbNames, verbOf } from '#actors/contract/contract.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { type AnyDefinition, defineMachine, defineStore, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

/** One value from each source. */
const draw = () => [
  crypto.randomUUID(),
  crypto.getRandomValues(new Uint32Array(4)).join(),
  randomBytes(16).toString('hex'),
]

/** Each kind of actor adds values to `tokens` at its start and at each `DRAW`, and none at `NOTE`. */
const machine = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'machine',
    context: () => ({ tokens: draw() }),
    on: {
      DRAW: { actions: assign({ tokens: ({ context }) => [...context.tokens, ...draw()] }) },
      NOTE: { actions: assign({ tokens: ({ context }) => [...context.tokens] }) },
    },
  }),
})
const store = defineStore({
  type: 'store',
  version: '1',
  store: {
    context: () => ({ tokens: draw() }),
    on: { DRAW: ({ tokens }) => ({ tokens: [...tokens, ...draw()] }), NOTE: ({ tokens }) => ({ tokens }) },
  },
})
const workflowWith = (options: object) =>
  defineWorkflow({
    ...options,
    type: 'workflow',
    version: '1',
    types: { events: {} as { type: 'DRAW' } | { type: 'NOTE' } },
    context: { tokens: [] as string[] },
    *run({ receive, context }) {
      for (context.tokens = draw(); ;)
        if ((yield* receive(['DRAW', 'NOTE'])).type === 'DRAW') context.tokens.push(...draw())
    },
  })
const KINDS = [machine, store, workflowWith({})] as readonly AnyDefinition[] as readonly (typeof machine)[]

async function installation(t: TestContext, actors: readonly AnyDefinition[]) {
  const { path, remove } = temporaryDirectory()
  const logged: unknown[] = []
  const note = (...line: unknown[]) => void logged.push(line)
  const settings = { actors, path, authorize: () => true, limits: { retentionSweepMs: 10 } }
  const start = () => createRuntime({ ...settings, logger: { warn: note, error: note } })
  const started = {
    path,
    logged,
    runtime: (await start()) as EmbeddedRuntime,
    async restart() {
      await started.runtime.stop()
      started.runtime = (await start()) as EmbeddedRuntime
    },
  }
  t.after(() => started.runtime.stop().then(remove))
  return started
}

/** Returns what two installations make, whose clocks show the same time. */
async function inTwoInstallations(
  t: TestContext,
  actors: readonly AnyDefinition[],
  make: (runtime: EmbeddedRuntime) => Promise<string[]>,
): Promise<[string[], string[]]> {
  const made = async () => {
    const { runtime } = await installation(t, actors)
    const clock = t.mock.method(runtime.service.clock, 'now', () => 1_800_000_000_000)
    return make(runtime).finally(() => clock.mock.restore())
  }
  return [await made(), await made()]
}

test('two installations with the same clock make other tokens, and the same numbers by Math.random', async t => {
  const token = z.string().default(() => crypto.randomUUID())
  const bySchemas = defineWorkflow({
    type: 'schemas',
    version: '1',
    input: z.object({ token }),
    events: { ASK: z.object({}) },
    replies: { ASK: z.object({ token }) },
    *run({ receive, reply }, input) {
      reply(yield* receive('ASK'), {})
      return [input.token, String(Math.random())]
    },
  })
  const [first, second] = await inTwoInstallations(t, [...KINDS, bySchemas], async runtime => {
    const tokens: string[] = []
    for (const kind of KINDS) {
      await runtime.actor(kind, 'ann').start(undefined)
      tokens.push(...(await runtime.actor(kind, 'ann').ask({ type: 'DRAW' })).snapshot.context.tokens)
    }
    const parsed = runtime.actor(bySchemas, 'ann')
    await parsed.start({})
    return [...tokens, (await parsed.call({ type: 'ASK' })).token, ...(await parsed.output())]
  })
  assert.equal(first.pop(), second.pop())
  assert.equal(new Set([...first, ...second]).size, 2 * (6 * KINDS.length + 2))
})

test('the test runtime makes the same tokens in every run', async () => {
  const tokens = async () => {
    await using runtime = await createTestRuntime({ actors: [machine] })
    return (await runtime.actor(machine, 'ann').start()).snapshot.context.tokens
  }
  assert.deepEqual(await tokens(), await tokens())
})

for (const kind of KINDS)
  test(`a ${kind.type} replays its tokens, stores entropy only where it draws, and shows it nowhere`, async t => {
    const started = await installation(t, [kind])
    const actor = () => started.runtime.actor(kind, 'ann')
    await actor().start(undefined)
    await actor().send({ type: 'NOTE' })
    const { tokens } = (await actor().ask({ type: 'DRAW' })).snapshot.context
    await actor().send({ type: 'NOTE' })
    await started.restart()
    assert.deepEqual((await actor().getSnapshot({ atSeq: 3 }))?.context.tokens, tokens)
    await actor().reset({ toSeq: 3, reason: 'a test' })
    const { snapshot } = await actor().ask({ type: 'DRAW' })
    assert.deepEqual(snapshot.context.tokens.slice(0, tokens.length), tokens)

    const { runtime, path } = started
    const { id } = actor()
    const stored = runtime.service.journal.entries(id, 0, 9).map(({ entropy }) => entropy)
    assert.deepEqual(stored.map(Boolean), [true, false, true, false, false, true])
    const assertHidden = (shown: string, where: string) => {
      const decoded = (shown.match(/[\w+/-]{16,}/g) ?? []).map(run => Buffer.from(run, 'base64').toString())
      for (const entropy of stored) assert.ok(!(shown + decoded).includes(entropy ?? 'no entropy'), where)
    }
    const routes = verbNames
      .map(verbOf)
      .filter(({ http, stream }) => http.method === 'GET' && stream === undefined && http.open === undefined)
      .map(({ http }) => http.path.replace(':type', kind.type).replace(':key', 'ann'))
    for (const route of [...routes, `/actors/${id}?atSeq=3`, `/actors/${id}/history?last=9`])
      for (const accept of ['application/json', 'application/msgpack']) {
        const response = await runtime.fetch(new Request(`http://localhost${route}`, { headers: { accept } }))
        assertHidden(await response.text(), `${route} as ${accept}`)
      }
    for await (const entry of actor().history()) assertHidden(inspect(entry, { depth: null }), 'history()')
    assertHidden(
      Buffer.from((await runtime.api.get({ address: id }))!.state!).toString(),
      'the encoded state',
    )

    await runtime.stop()
    for (const words of [['get', '--json'], ['history', '--json'], ['timeline', '--json'], ['export']]) {
      const { stdout } = await perdure(path, ...words, id)
      assert.notEqual(stdout, '')
      assertHidden(stdout, words.join(' '))
    }
    const db = new Database(join(path, 'journal.db'), { readonly: true })
    t.after(() => db.close())
    assert.equal(db.prepare('SELECT count(*) FROM history').pluck().get(), stored.length)
    for (const view of db.prepare("SELECT name FROM sqlite_schema WHERE type = 'view'").pluck().all())
      assertHidden(db.prepare(`SELECT * FROM ${view}`).raw().all().join(), `the view ${view}`)
    assert.deepEqual(started.logged, [])
  })

test('a workflow keeps its tokens across a restart, after `keep` has pruned the entries that drew them', async t => {
  const pruned = workflowWith({ keep: { entries: 2 }, snapshotEvery: 2 })
  const started = await installation(t, [pruned])
  const actor = () => started.runtime.actor(pruned, 'ann')
  await actor().start()
  const { tokens } = (await actor().ask({ type: 'DRAW' })).snapshot.context
  await until(async () => {
    await actor().send({ type: 'NOTE' })
    return started.runtime.service.journal.entries(actor().id, 0, 1)[0]!.seq > 2 || undefined
  })
  await started.restart()
  assert.deepEqual((await actor().ask({ type: 'NOTE' })).snapshot.context.tokens, tokens)
  assert.deepEqual(started.logged, [])
})

test('a field that an edit adds to the context derives from the token that the start has drawn', async t => {
  const withContext = (context: () => object) =>
    defineMachine({ version: '1', machine: createMachine({ id: 'link', context }) })
  const actors = [withContext(() => ({ token: crypto.randomUUID() }))]
  const started = await installation(t, actors)
  await started.runtime.actor(actors[0]!, 'ann').start()
  actors[0] = withContext(() => {
    const token = crypto.randomUUID()
    return { token, url: `/reset/${token}` }
  })
  await started.restart()
  const { token, url } = Object((await started.runtime.actor(actors[0], 'ann').getSnapshot())?.context)
  assert.equal(url, `/reset/${token}`)
})
