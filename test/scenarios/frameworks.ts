/**
 * Runs the code of the guide to web frameworks as it is written, with the packed package and the newest release of each
 * framework: `npm run test:frameworks`. It also runs the starter and the workflow and agent tutorials under Bun.
 * It is not part of `npm run test:all`, because it installs some 500 MB. `PERDURE_FRAMEWORKS` names a directory
 * in which the installation is kept for the next run.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { root } from '#test/support/root.ts'
import { ended, until, untilMatches } from '#test/support/until.ts'

const run = promisify(execFile)
const blocks = blocksOf(readPage('docs/guides/frameworks.md'))
const { PERDURE_FRAMEWORKS: kept, NODE_TEST_CONTEXT, ...outside } = process.env
const installed = kept ?? mkdtempSync(join(tmpdir(), 'perdure-frameworks-'))
const env = {
  ...outside,
  ADMIN_TOKEN: 'secret',
  VIEWER_TOKEN: 'reader',
  NEXT_TELEMETRY_DISABLED: '1',
  PERDURE_ACCEPT_EPHEMERAL: 'true',
}
const ADMIN = { authorization: 'Bearer secret' }
const NEXT = join(installed, 'node_modules/next/dist/bin/next')
const BUN_PACKAGE = `@oven/bun-${process.platform}-${process.arch === 'arm64' ? 'aarch64' : process.arch}`
const BUN = join(installed, 'node_modules', BUN_PACKAGE, 'bin/bun')

before(async () => {
  mkdirSync(installed, { recursive: true })
  const { stdout } = await run('npm', ['pack', '--ignore-scripts', '--pack-destination', installed], {
    cwd: root,
  })
  const packages = blocks
    .filter(({ title }) => title === 'install')
    .flatMap(({ code }) => code.trim().split(' ').slice(2))
  const { devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const tools = ['xstate', 'typescript', '@types/node', 'ai', 'zod'].map(
    name => `${name}@${devDependencies[name]}`,
  )
  writeFileSync(join(installed, 'package.json'), '{ "private": true, "type": "module" }')
  for (const stale of ['node_modules/perdure', 'package-lock.json'])
    rmSync(join(installed, stale), { recursive: true, force: true })
  const install = ['install', '--no-audit', '--no-fund', '--prefer-offline', `./${stdout.trim()}`]
  await run('npm', [...install, ...tools, ...packages, BUN_PACKAGE], { cwd: installed, env })
})
after(() => kept ?? rmSync(installed, { recursive: true, force: true, maxRetries: 20 }))

/** A new project with the shared files of the guide, and those whose names match. */
function project(name: string, files: RegExp): string {
  const folder = join(installed, name)
  rmSync(folder, { recursive: true, force: true })
  for (const { title, code } of blocks.filter(
    ({ title }) => /^(orders|auth)\.ts$/.test(title) || files.test(title),
  )) {
    mkdirSync(dirname(join(folder, title)), { recursive: true })
    writeFileSync(join(folder, title), code)
  }
  return folder
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

/** Starts a program in a process group of its own, which is killed when the test ends. */
function launch(t: TestContext, cwd: string, port: number, program: string, args: readonly string[]) {
  const child = spawn(program, args, { cwd, env: { ...env, PORT: String(port) }, detached: true })
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', chunk => {
      output += chunk
    })
  const closed = once(child, 'close')
  const isRunning = () => child.exitCode === null && child.signalCode === null
  t.after(async () => {
    if (isRunning()) process.kill(-child.pid!, 'SIGKILL')
    await closed
  })
  return { child, closed, isRunning, output: () => output }
}

/** Starts a server under Node.js, and resolves once the server accepts connections. */
async function serve(t: TestContext, cwd: string, args: readonly string[]) {
  const port = await freePort()
  const { child, closed, isRunning, output } = launch(t, cwd, port, process.execPath, args)
  const url = `http://127.0.0.1:${port}`
  await until(async () => (isRunning() ? fetch(`${url}/perdure/healthz`) : true))
  assert.ok(isRunning(), output())
  const request = async (path: string, body?: object) => {
    const headers = { ...ADMIN, 'content-type': 'application/json' }
    const response = await fetch(url + path, {
      headers,
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    })
    const text = await response.text()
    assert.ok(response.ok, `${path}: ${response.status} ${text.slice(0, 500)}\n${output()}`)
    return JSON.parse(text)
  }
  return {
    url,
    request,
    output,
    place: async (id: string) => (await request(`/orders/${id}`, { cents: 900 })).receipt,
    stop: async () => {
      const headers = { ...ADMIN, accept: 'text/event-stream' }
      const stream = await fetch(`${url}/perdure/actors/order/watched/changes?after=0`, { headers })
      assert.equal(stream.status, 200)
      child.kill('SIGTERM')
      await ended(Promise.all([closed, stream.text().catch(() => {})]))
    },
  }
}

type Server = Awaited<ReturnType<typeof serve>>

/** The application's route, the authentication, and commands, reads and a stream of the HTTP API. */
async function assertServes({ url, request, place }: Server): Promise<void> {
  assert.equal(await place('o-1'), 'charged 900 cents')
  await assert.rejects(request('/orders/o-1', { cents: 5 }), /409 {"code":"AlreadyExists"}/)
  assert.equal((await fetch(`${url}/perdure/actors/order/o-1`)).status, 401)
  const headers = { authorization: 'Bearer reader' }
  assert.equal((await fetch(`${url}/perdure/actors/order/o-1`, { headers })).status, 200)
  assert.equal(
    (await fetch(`${url}/perdure/actors/order/o-1/erase`, { method: 'POST', headers })).status,
    403,
  )
  assert.equal((await request('/perdure/actors/order/o-1')).actor.status, 'done')
  assert.equal((await request('/perdure/')).mode, 'live')
  const stream = await fetch(`${url}/perdure/actors/order/a%2Fb/changes?after=0`, { headers: ADMIN })
  const started = await request('/perdure/actors/order/a%2Fb/start?until=done', { input: { cents: 5 } })
  assert.equal(started.snapshot.output, 'charged 5 cents')
  let events = ''
  for await (const chunk of stream.body!.pipeThrough(new TextDecoderStream())) {
    events += chunk
    if (events.includes('charged 5 cents')) break
  }
  assert.match(events, /charged 5 cents/)
}

/** A second process takes over while the first serves, and has its actors once that has stopped. */
async function assertDeploys(old: Server, start: () => Promise<Server>): Promise<void> {
  const { pid } = await old.request('/perdure/')
  const next = await start()
  await next.place('o-2')
  assert.notEqual((await old.request('/perdure/')).pid, pid)
  assert.equal(await old.place('o-3'), 'charged 900 cents')
  await old.stop()
  assert.equal((await next.request('/perdure/actors/count?status=done&type=order')).count, 4)
  await next.stop()
}

for (const name of ['express', 'fastify', 'hono', 'nest'])
  test(name, async t => {
    const folder = project(name, new RegExp(`^(runtime|streams|${name})\\.ts$`))
    const options = {
      strict: true,
      module: 'nodenext',
      target: 'esnext',
      rewriteRelativeImportExtensions: true,
      types: ['node'],
      skipLibCheck: true,
    }
    const compilerOptions = { ...options, experimentalDecorators: name === 'nest' }
    writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
    await run(join(installed, 'node_modules/.bin/tsc'), ['--noEmit'], { cwd: folder })
    const loader = name === 'nest' ? ['--import', 'tsx'] : []
    const start = () => serve(t, folder, [...loader, `${name}.ts`])
    const server = await start()
    await assertServes(server)
    await assertDeploys(server, start)
  })

/** In place of the guide's charge: one that notes its attempts, and lasts until the file `paid` exists. */
const SLOW_CHARGE = `import { appendFileSync, existsSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'

const charge = activity(async ({ input, attempt, signal }: ActivityArguments<number>) => {
  if (input === 1) appendFileSync('attempts', attempt + '\\n')
  while (input === 1 && !existsSync('paid')) await setTimeout(20, undefined, { signal })
  return \`charged \${input} cents\`
})`

const PAGES = {
  'app/layout.tsx':
    'export default ({ children }: { children: React.ReactNode }) => <html><body>{children}</body></html>',
  'app/page.tsx': `import { getRuntime } from '../lib/runtime'
import { order } from '../orders'
export const dynamic = 'force-dynamic'
export default async function Page() {
  const snapshot = await (await getRuntime()).actor(order, 'slow').getSnapshot()
  return <p>{'the order is ' + snapshot?.status}</p>
}`,
}

/** Pages and routes have their own copies of the module that creates the runtime, which are evaluated at their first request. */
async function assertKeepsCharge({ url, request, place }: Server, folder: string): Promise<void> {
  await request('/perdure/actors/order/slow/start', { input: { cents: 1 } })
  await until(() => existsSync(join(folder, 'attempts')) || undefined)
  assert.match(await (await fetch(url)).text(), /the order is active/)
  assert.equal(await place('fast'), 'charged 900 cents')
  writeFileSync(join(folder, 'paid'), '')
  await until(async () => (await (await fetch(url)).text()).includes('the order is done') || undefined)
  assert.equal(readFileSync(join(folder, 'attempts'), 'utf8'), '1\n')
}

/** Only the guide's configuration keeps the names of the first two classes. The third needs the guide's target. */
const CLAIMS = {
  'stock.ts': `import { NonRetryableError } from 'perdure'
export class OutOfStock extends NonRetryableError {}`,
  'cards.ts': `import { NonRetryableError } from 'perdure'
export class CardDeclined extends NonRetryableError {}`,
  'claims.ts': `import { activity, defineWorkflow, NonRetryableError } from 'perdure'
import { CardDeclined } from './cards'
import { OutOfStock } from './stock'

class Expired extends NonRetryableError {
  static override name = 'Expired'
}
const attempt = activity(async ({ actor: { key } }) => {
  throw key.endsWith('stock') ? new OutOfStock() : key.endsWith('card') ? new CardDeclined() : new Expired()
})
export const claim = defineWorkflow({
  type: 'claim',
  version: '1',
  types: { events: {} as { type: 'REVIEWED' } },
  actors: { attempt },
  *run({ attempt, receive }) {
    let reason = 'outage'
    try {
      yield* attempt()
    } catch (error) {
      if (error instanceof OutOfStock) reason = 'sold out'
      else if (error instanceof CardDeclined) reason = 'declined'
      else if (error instanceof Expired) reason = 'expired'
    }
    yield* receive('REVIEWED')
    return reason
  },
})`,
  'app/claims/[id]/route.ts': `import { claim } from '../../../claims'
import { getRuntime } from '../../../lib/runtime'

export async function POST(_: Request, { params }: { params: Promise<{ id: string }> }) {
  const { id } = await params
  const handle = (await getRuntime()).actor(claim, id)
  if (id.startsWith('new')) await handle.start()
  await handle.send({ type: 'REVIEWED' })
  return Response.json(await handle.output())
}`,
}
const REASONS = { stock: 'sold out', card: 'declined', date: 'expired' }

const START_CLAIMS = `import { createRuntime } from 'perdure'
import { claim } from './claims'

const runtime = await createRuntime({ actors: [claim], path: './data' })
for (const key of ${JSON.stringify(Object.keys(REASONS))}) {
  await runtime.actor(claim, 'old-' + key).start()
  await runtime.actor(claim, 'old-' + key).waitFor('#REVIEWED')
}
await runtime.stop()`

suite('next', () => {
  const NEXT_FILES = /^(next\.config|tsconfig|instrumentation|lib\/|app\/)/
  const DEV = [NEXT, 'dev', '--hostname', '127.0.0.1']

  test('dev runs the new code after a hot reload, on the same actors', async t => {
    const folder = project('next-dev', NEXT_FILES)
    const server = await serve(t, folder, DEV)
    await assertServes(server)
    const { pid } = await server.request('/perdure/')
    const orders = join(folder, 'orders.ts')
    writeFileSync(orders, readFileSync(orders, 'utf8').replace('charged', 'billed'))
    for (let n = 0; (await server.place(`edit-${n}`)) !== 'billed 900 cents'; n++)
      assert.ok(n < 1_000, server.output())
    assert.equal((await server.request('/perdure/actors/order/o-1')).actor.output, 'charged 900 cents')
    assert.equal((await server.request('/perdure/')).pid, pid)
  })

  test('build makes a server whose first page views abort no charge, and that another one takes over from', async t => {
    const folder = project('next-build', NEXT_FILES)
    const orders = join(folder, 'orders.ts')
    writeFileSync(
      orders,
      readFileSync(orders, 'utf8').replace(/^const charge = .*?^\)$/ms, () => SLOW_CHARGE),
    )
    for (const [name, code] of Object.entries(PAGES)) writeFileSync(join(folder, name), code)
    await run(process.execPath, [NEXT, 'build'], { cwd: folder, env })
    const start = () => serve(t, folder, [NEXT, 'start', '--hostname', '127.0.0.1'])
    const first = await start()
    await assertKeepsCharge(first, folder)
    await first.stop()
    rmSync(join(folder, 'data'), { recursive: true })
    const server = await start()
    await assertServes(server)
    await assertDeploys(server, start)
  })

  test('build keeps each error class on its own branch, also in runs that began under tsx', async t => {
    const folder = project('next-errors', NEXT_FILES)
    for (const [name, code] of Object.entries(CLAIMS)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true })
      writeFileSync(join(folder, name), code)
    }
    const runtime = join(folder, 'lib/runtime.ts')
    const withClaims = readFileSync(runtime, 'utf8').replace('[order]', '[order, claim]')
    writeFileSync(runtime, `import { claim } from '../claims'\n${withClaims}`)
    await run(process.execPath, [NEXT, 'build'], { cwd: folder, env })
    writeFileSync(join(folder, 'start.ts'), START_CLAIMS)
    await run(process.execPath, ['--import', 'tsx', 'start.ts'], { cwd: folder, env })
    const server = await serve(t, folder, [NEXT, 'start', '--hostname', '127.0.0.1'])
    for (const [key, reason] of Object.entries(REASONS))
      for (const age of ['old', 'new'])
        assert.equal(await server.request(`/claims/${age}-${key}`, {}), reason)
    assert.doesNotMatch(server.output(), /minified|renamed/)
  })

  test('without its configuration, the error names the setting', async t => {
    const server = await serve(t, project('next-bundled', /^(lib|app)\//), DEV)
    await assert.rejects(server.place('o-1'))
    await until(() => server.output().includes('serverExternalPackages') || undefined, server.output)
  })
})

const CANCELLATION = `import { type ActivityArguments, activity, createRuntime, defineWorkflow, type Steps } from 'perdure'

const note = activity(async ({ input }: ActivityArguments<string>) => console.log(input))
const fail = activity(async () => Promise.reject(new Error('down')), { retry: { attempts: 1 } })

function* hold({ note: say, fail: refund, sleep }: Steps<{ note: typeof note; fail: typeof fail }>) {
  try {
    yield* sleep('1d')
  } finally {
    try {
      yield* refund()
    } catch {
      yield* say('refund later')
    }
    yield* say('release the seat')
  }
}

const seat = defineWorkflow({
  type: 'seat',
  version: '1',
  actors: { note, fail },
  *run(steps) {
    try {
      yield* hold(steps)
      yield* steps.note('charge the card')
    } catch {
      yield* steps.note('caught')
    } finally {
      yield* steps.note('say goodbye')
    }
  },
})

await using runtime = await createRuntime({ actors: [seat] })
await runtime.actor(seat, 's-1').start()
await runtime.actor(seat, 's-1').cancel('the customer has left')
console.log((await runtime.actor(seat, 's-1').waitFor('done')).status)
`

const LOADED_IN_A_REQUEST = `import { AsyncLocalStorage } from 'node:async_hooks'

const tenant = new AsyncLocalStorage()
await tenant.run('acme', async () => {
  const { activity, createRuntime, defineWorkflow } = require('perdure')
  const actors = { read: activity(async () => tenant.getStore() ?? 'none') }
  const report = defineWorkflow({ type: 'report', version: '1', actors, *run({ read }) { return yield* read() } })
  await using runtime = await createRuntime({ actors: [report], path: './data' })
  await runtime.actor(report, 'r').start()
  console.log(await runtime.actor(report, 'r').output())
})
`

suite('bun', () => {
  const commandLine = join(installed, 'node_modules/perdure/dist/bundle/main.js')
  const withBun = (command: string) =>
    command.replaceAll(/\bnode /g, `${BUN} `).replaceAll('npx perdure', `${BUN} ${commandLine}`)

  test("runs the starter's service, whose waiting order outlasts a kill", async t => {
    const cwd = join(installed, 'bun-starter')
    rmSync(cwd, { recursive: true, force: true })
    cpSync(join(root, 'examples/starter/src'), join(cwd, 'src'), { recursive: true })
    const perdure = async (...args: string[]) => (await run(BUN, [commandLine, ...args], { cwd, env })).stdout
    async function startService() {
      const service = launch(t, cwd, 0, BUN, ['src/main.ts'])
      await untilMatches(service.output, output => output.includes('runs with its data'))
      return service
    }

    const first = await startService()
    await perdure('start', 'order/o-1', '{"product":"tea","cents":900}')
    await untilMatches(
      () => perdure('get', 'order/o-1'),
      order => /^state +approval$/m.test(order),
    )
    first.child.kill('SIGKILL')
    await ended(first.closed)

    const second = await startService()
    const reply = await perdure('ask', 'order/o-1', 'APPROVE', '{"by":"ann"}', '--until', 'done')
    assert.match(reply, /^state +paid$/m)
    await untilMatches(second.output, output => output.includes('Charging 900 cents'))
  })

  for (const name of ['workflow', 'agent'])
    test(`runs the programs of the ${name} tutorial`, async () => {
      const page = blocksOf(readPage(`docs/start/${name}.md`))
      const cwd = join(installed, `bun-${name}`)
      rmSync(cwd, { recursive: true, force: true })
      mkdirSync(cwd)
      for (const { title, code } of page) if (title.endsWith('.ts')) writeFileSync(join(cwd, title), code)
      const shell = (command: string) => run('sh', ['-ec', withBun(command)], { cwd, env })
      for (const [index, { title, code }] of page.entries()) {
        if (title === 'look') await shell(code)
        if (title !== 'run') continue
        const { stdout } = await shell(code.startsWith('CRASH=') ? `! ${code}` : code)
        assert.equal(stdout, page[index + 1]?.code, code)
      }
    })

  test('runs no activity in the context of the request that has loaded Perdure', async () => {
    const cwd = project('bun-context', /^orders/)
    writeFileSync(join(cwd, 'report.ts'), LOADED_IN_A_REQUEST)
    assert.equal((await run(BUN, ['report.ts'], { cwd, env })).stdout, 'none\n')
  })

  test('runs the finally blocks of a canceled workflow, and no other code', async () => {
    const cwd = project('bun-cancellation', /^orders/)
    writeFileSync(join(cwd, 'seat.ts'), CANCELLATION)
    const { stdout } = await run(BUN, ['seat.ts'], { cwd, env })
    assert.equal(stdout, 'refund later\nrelease the seat\nsay goodbye\nstopped\n')
  })
})
