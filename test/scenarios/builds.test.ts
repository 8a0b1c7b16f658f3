/** Runs that hold errors wait under one build of a service, and continue under another. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { promisify } from 'node:util'
import { blocksOf, readPages } from '#test/support/manual.ts'
import { root } from '#test/support/root.ts'

const COMMANDS = readPages()
  .flatMap(blocksOf)
  .filter(({ language, code }) => language === 'sh' && code.startsWith('npx esbuild'))
  .map(({ code }) => code.trim())
const COMMAND_OF_1_4 = `npx esbuild service.ts --bundle --platform=node --format=esm --outfile=service.mjs --external:better-sqlite3 \\
  --banner:js="import { createRequire as from } from 'node:module'; const require = from(import.meta.url)"`

/** Two modules have a class of the same name, one class refers to itself, and one has a short name. */
const FILES = {
  'package.json': '{ "type": "module" }',
  'loans.ts': `import { NonRetryableError } from 'perdure'
export class Declined extends NonRetryableError {}`,
  'cards.ts': `import { NonRetryableError } from 'perdure'
export class Declined extends NonRetryableError {}
export class Expired extends NonRetryableError {
  static create() { return new Expired('expired') }
}
export class Bad extends NonRetryableError {}`,
  'actors.ts': `import { activity, defineMachine, defineWorkflow } from 'perdure'
import { assign, setup } from 'xstate'
import * as loans from './loans.ts'
import { Bad, Declined, Expired } from './cards.ts'

const charge = activity(async ({ actor }) => {
  throw { loan: new loans.Declined('no'), declined: new Declined('no'), expired: Expired.create(), bad: new Bad('bad') }[actor.key]
})
const reasonOf = error =>
  error instanceof Declined ? 'declined' : error instanceof Expired ? 'expired' : error instanceof Bad ? 'bad' : 'outage'

export const order = defineWorkflow({ type: 'order', version: '1', actors: { charge }, *run({ charge, receive }) {
  let reason
  try { yield* charge() } catch (error) { reason = reasonOf(error) }
  yield* receive('REVIEWED')
  return reason
} })

export const claim = defineMachine({ version: '1', machine: setup({ actors: { charge } }).createMachine({
  id: 'claim',
  context: { error: null },
  initial: 'charging',
  states: {
    charging: { invoke: { src: 'charge', onError: { target: 'review', actions: assign({ error: ({ event }) => event.error }) } } },
    review: { on: { REVIEWED: 'closed' } },
    closed: { type: 'final' },
  },
  output: ({ context }) => reasonOf(context.error),
}) })`,
  'service.ts': `import { createRuntime } from 'perdure'
import { claim, order } from './actors.ts'

const [path, task] = process.argv.slice(2)
const result = { outputs: [], log: [] }
let onWarning
const warned = new Promise(resolve => { onWarning = resolve })
const note = (fields, message) => {
  if (message === 'an activity failed') return
  result.log.push({ ...fields, message })
  // The check of the waiting runs names them.
  if (fields.actors) onWarning()
}
const runtime = await createRuntime({ actors: [order, claim], path, logger: { warn: note, error: note } })
if (task === 'warn') await warned
else for (const [definition, waiting] of [[order, '#REVIEWED'], [claim, 'review']])
  for (const key of ['declined', 'expired', 'bad']) {
    const handle = runtime.actor(definition, key)
    if (task === 'start') {
      await handle.start()
      await handle.waitFor(waiting)
    } else {
      await handle.send({ type: 'REVIEWED' })
      result.outputs.push(await handle.output())
    }
  }
result.timeout = await runtime.actor(order, 'bad').output({ timeoutMs: 1 }).catch(error => error.name)
await runtime.stop()
console.log(JSON.stringify(result))`,
}

suite('a service with error classes', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'perdure-builds-'))
  const shell = async (command: string) => (await promisify(execFile)('sh', ['-c', command], { cwd })).stdout
  const node = (args: string) => shell(`'${process.execPath}' ${args}`)
  const serve = async (args: string) => JSON.parse(await node(args))
  const build = (command: string) =>
    shell(command.replace('npx esbuild', `'${join(root, 'node_modules/.bin/esbuild')}'`))
  let unbundled: { log: unknown[]; timeout: string }

  before(async () => {
    for (const [name, code] of Object.entries(FILES)) writeFileSync(join(cwd, name), code)
    mkdirSync(join(cwd, 'node_modules'))
    symlinkSync(root, join(cwd, 'node_modules/perdure'))
    for (const name of ['better-sqlite3', 'xstate'])
      symlinkSync(join(root, 'node_modules', name), join(cwd, 'node_modules', name))
    unbundled = await serve('service.ts waiting start')
  })
  after(() => rmSync(cwd, { recursive: true, force: true, maxRetries: 20 }))

  test('continues its runs from plain node under each build command of the manual, also if that minifies', async () => {
    assert.deepEqual(unbundled.log, [])
    assert.notEqual(COMMANDS.length, 0)
    for (const [index, command] of COMMANDS.flatMap(plain => [plain, `${plain} --minify`]).entries()) {
      cpSync(join(cwd, 'waiting'), join(cwd, `data-${index}`), { recursive: true })
      await build(command)
      const { outputs, log } = await serve(`service.mjs data-${index} finish`)
      assert.deepEqual(outputs, ['declined', 'expired', 'bad', 'declined', 'expired', 'bad'], command)
      assert.deepEqual(log, [], command)
    }
  })

  test("is warned of the runs that hold a class which 1.4's command has renamed", async () => {
    await build(COMMAND_OF_1_4)
    await serve('service.mjs renamed start')
    const failed = await node(
      'node_modules/perdure/dist/bundle/main.js verify renamed --actors actors.ts --waiting',
    ).catch(error => error)
    const report = failed.stdout + failed.stderr
    assert.equal(failed.code, 1)
    assert.match(report, /order\/declined.*'instanceof' gives another answer .*'Declined2'/)
    assert.match(report, /note: claim\/declined: .*first accept error.name === 'Declined2'/)
    assert.doesNotMatch(report, /\/bad|\/expired/)

    await build(COMMANDS[0]!)
    const { log } = await serve('service.mjs renamed warn')
    assert.match(JSON.stringify(log), /'Declined2'/)
  })

  test("is warned at its start if it is minified without names, and Perdure's errors keep theirs", async () => {
    await build(`${COMMAND_OF_1_4} --minify`)
    const { log, timeout } = await serve('service.mjs minified start')
    assert.match(log[0].message, /^the class names of this program seem to be minified/)
    assert.deepEqual([unbundled.timeout, timeout], ['TimeoutError', 'TimeoutError'])
  })
})
