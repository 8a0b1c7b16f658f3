/** A project runs under plain Node.js, while the command line loads the same files through tsx. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { root } from '#test/support/root.ts'

/** No definition has a version. The comments and types in `run` would mislead a scan that took them for code. */
const ACTORS = `import { type ActivityArguments, activity, defineMachine, defineWorkflow, NonRetryableError } from 'perdure'
import { assign, createMachine } from 'xstate'

class Declined extends NonRetryableError {}
const charge = activity(async ({ input }: ActivityArguments<number>) => {
  if (input > 1_000) throw new Declined('too much')
})
const release = activity(async ({ actor, input }: ActivityArguments<string>) => console.error(actor.key, input))

export const order = defineWorkflow({
  type: 'order',
  actors: { charge, release },
  *run({ charge, release, receive }, cents: number): Generator<any, { try: string } | string> /* try { */ {
    const seen: { catch: string; finally?: () => { throw: 1 } }[] = [] // } finally { return
    try /* é } */ {
      yield* charge(cents as number)
    } catch (error: unknown) /* { */ {
      seen.push({ catch: error instanceof Declined ? 'declined' : 'outage' })
    }
    try {
      yield* receive('GO')
    } catch {
      yield* release('caught') // throw
    } /* ) */ finally {
      yield* release('released' as string) /* return */
    }
    return seen[0]?.catch ?? 'paid'
  },
})

export const cart = defineMachine({
  machine: createMachine({
    id: 'cart',
    context: { cents: 0 },
    on: {
      // The variable makes the machine nondeterministic, which only a replay can find.
      ADD: { actions: assign({ cents: ({ context }): number => (context.cents + Number(process.env.PRICE)) /* ! */ }) },
    },
  }),
  attributes: ({ context }) => ({ cents: context.cents as number }),
})
`

const SERVICE = `import { createRuntime } from 'perdure'
import { cart, order } from './actors.ts'

const log: string[] = []
const note = (_: unknown, message: string) => message === 'an activity failed' || log.push(message)
await using runtime = await createRuntime({ actors: [cart, order], path: 'data', logger: { warn: note, error: note } })
const [paid, declined, canceled] = ['paid', 'declined', 'canceled'].map(key => runtime.actor(order, key))
const basket = runtime.actor(cart, 'c')
if (process.argv[2] === 'begin') {
  await basket.start()
  for (const handle of [paid, declined, canceled]) await handle.start(handle === declined ? 2_000 : 900, { until: '#GO' })
} else {
  await canceled.cancel('the customer has left')
  await canceled.output().catch(() => {})
  for (const handle of [paid, declined]) {
    await handle.send({ type: 'GO' })
    log.push(await handle.output())
  }
}
await basket.send({ type: 'ADD' })
console.log(JSON.stringify([...log, (await basket.getSnapshot()).context.cents]))
`

const LOADERS = { node: [], tsx: ['--import', import.meta.resolve('tsx')] }
const VERIFY = [join(root, 'dist/bundle/main.js'), 'verify', 'data', '--actors', 'actors.ts']

function projectFor(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  mkdirSync(join(path, 'node_modules'))
  symlinkSync(root, join(path, 'node_modules/perdure'))
  symlinkSync(join(root, 'node_modules/xstate'), join(path, 'node_modules/xstate'))
  const write = (name: string, text: string) => writeFileSync(join(path, name), text)
  write('package.json', '{ "type": "module" }')
  write('actors.ts', ACTORS)
  write('service.ts', SERVICE)
  const node = (args: string[], PRICE = '5') =>
    spawnSync(process.execPath, args, { cwd: path, env: { ...process.env, PRICE }, encoding: 'utf8' })
  return { write, node }
}

for (const [first, second] of [
  ['tsx', 'node'],
  ['node', 'tsx'],
] as const)
  test(`actors that began under ${first} continue under ${second}, and verify proves their histories`, t => {
    const { node } = projectFor(t)
    const begun = node([...LOADERS[first], 'service.ts', 'begin'])
    assert.equal(begun.stdout, '[5]\n', begun.stderr)
    const { stdout, stderr } = node([...LOADERS[second], 'service.ts', 'finish'])
    assert.equal(stdout, '["paid","declined",10]\n', stderr)
    assert.equal(stderr, 'canceled released\npaid released\ndeclined released\n')
    const verified = node([...VERIFY, '--strict'])
    assert.equal(verified.status, 0, verified.stdout + verified.stderr)
  })

test('verify excuses a difference after an edit, but not because the runtime had another loader', t => {
  const { node, write } = projectFor(t)
  assert.equal(node(['service.ts', 'begin']).stdout, '[5]\n')
  write('actors.ts', ACTORS.replace('/* ! */', '/* A comment is no edit. */'))
  const unedited = node(VERIFY, '6')
  assert.match(unedited.stdout, /^cart\/c differs at entry/m)
  assert.equal(unedited.status, 1)

  write('actors.ts', ACTORS.replace('Number(process.env.PRICE)', '6'))
  const edited = node(VERIFY)
  assert.match(edited.stdout, /^cart\/c replays differently/m)
  assert.equal(edited.status, 0)
})
