/** Only the runtime is told what to hide. Its clients, its workers and the command line hide the same fields. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { pino } from 'pino'
import { WebSocket } from 'ws'
import { verbOf } from '#actors/contract/contract.ts'
import { createClient } from '#runtime/addons/web/client.ts'
import { createWorker } from '#runtime/addons/worker/create-worker.ts'
import type { BaseClient } from '#runtime/api/client/base-client.ts'
import {
  type ActivityArguments,
  activity,
  connect,
  createRuntime,
  defineWorkflow,
  NonRetryableError,
  type RuntimeOptions,
} from '#runtime/index.ts'
import { perdure, Running } from '#test/scenarios/cli/terminal.ts'
import { requestFor, SECRET, sampleInput, servedVerbs } from '#test/support/contract-requests.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { untilTrue } from '#test/support/until.ts'

interface Purchase {
  readonly card: string
  readonly file: Blob
}

const FILE = JSON.stringify([{ card: SECRET }])
const purchase = (): Purchase => ({ card: SECRET, file: new Blob([FILE]) })

const charge = activity(
  async ({ input, log }: ActivityArguments<{ card: string }>) => {
    log.info({ input }, 'charging %j', input)
    throw new NonRetryableError(`refused: ${JSON.stringify(input)}`)
  },
  { queue: 'bank' },
)

const payment = defineWorkflow({
  type: 'payment',
  version: '1',
  types: { emitted: {} as { type: 'placed'; card: string } },
  actors: { charge },
  context: {} as Partial<Purchase>,
  selectors: { all: ({ context }) => context },
  *run({ charge, emit, context }, { card, file }: Purchase) {
    Object.assign(context, { card, file })
    emit({ type: 'placed', card })
    yield* charge({ card })
  },
})

function keptLog() {
  const write = (line: string) => {
    log.text += line
  }
  const log = { text: '', logger: pino({}, { write }) }
  return log
}

function settingsFor(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return { actors: [payment], path, limits: testLimits, logger: keptLog().logger, authorize: viewer }
}

const viewer: RuntimeOptions['authorize'] = (_, { role }) => role === 'view' && 'vera'

/** Returns the whole body. Of a stream, it returns the events up to the first that has the field. */
async function textOf({ body }: Response): Promise<string> {
  let text = ''
  for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
    text += chunk
    if (/^data: .*card.*\n/m.test(text)) break
  }
  return text
}

/** Returns what a viewer gets from an HTTP API, by the kind of route. */
async function shownBy(name: string, base: string, serve: (request: Request) => Promise<Response>) {
  const read = async (request: Request) => {
    const { method, headers, url } = request
    const body = request.body && (await request.text())
    return textOf(await serve(new Request(url.replace('http://localhost', base), { method, headers, body })))
  }
  const shown = {
    reads: '',
    streams: '',
    blob: await read(new Request(`http://localhost/blobs/${hash('sha256', FILE)}`)),
  }
  for (const verb of servedVerbs.filter(one => verbOf(one).role === 'view'))
    shown[verbOf(verb).stream ? 'streams' : 'reads'] += await read(
      requestFor(verb, sampleInput(verb, 'p', 'none')),
    )
  return Object.fromEntries(Object.entries(shown).map(([kind, text]) => [`${kind} of ${name}`, text]))
}

/** Lets a payment fail in a worker, and returns what each place shows of it. */
async function shownEverywhere(t: TestContext, redact: string[]): Promise<Record<string, string>> {
  const settings = settingsFor(t)
  const { path, limits } = settings
  const logs = { runtime: keptLog(), client: keptLog(), worker: keptLog() }
  const spans = new InMemorySpanExporter()
  await using runtime = await createRuntime({
    ...settings,
    redact,
    logger: logs.runtime.logger,
    queues: 'elsewhere',
    inspect: { actors: ['payment/p'], port: 0 },
    tracing: new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter: spans })] }).getTracer(
      'shop',
    ),
  })
  const page = new Running(path, ['console', '--port', '0'])
  t.after(() => page.stop('SIGKILL'))
  await using client = await connect({ ...settings, logger: logs.client.logger })
  const { logger } = logs.worker
  await using _worker = await createWorker({ path, limits, logger, queue: 'bank', activities: { charge } })
  const group = await client.consumerGroup('mailer', payment)
  group.consume(({ event }) => Promise.reject(new Error(`cannot mail ${JSON.stringify(event)}`)))

  await runtime.actor(payment, 'p').start(purchase())
  await assert.rejects(runtime.actor(payment, 'p').output(), new RegExp(SECRET))
  await untilTrue('the consumer has failed', () => logs.client.text.includes('cannot mail'))

  let inspected = ''
  const socket = new WebSocket(runtime.inspectUrl!.replace('http', 'ws')).on(
    'message',
    text => (inspected += text),
  )
  await untilTrue('the inspector shows the failure', () => inspected.includes('refused'))
  socket.close()
  await page.printed(/http:\S+\d/)
  const admin = 'http://localhost/admin/-/api'
  return {
    ...Object.fromEntries(Object.entries(logs).map(([name, { text }]) => [`the log of the ${name}`, text])),
    ...(await shownBy("the runtime's API", 'http://localhost', runtime.fetch)),
    ...(await shownBy("the runtime's console", admin, runtime.console.fetch)),
    ...(await shownBy("the client's API", 'http://localhost', client.fetch)),
    ...(await shownBy("the client's console", admin, client.console.fetch)),
    ...(await shownBy('perdure console', `${/http:\S+\d/.exec(page.seen.stdout)![0]}/-/api`, fetch)),
    'perdure export': (await perdure(path, 'export', 'payment')).stdout,
    'the inspector': inspected,
    'the spans': JSON.stringify(spans.getFinishedSpans().map(({ status, events }) => [status, events])),
  }
}

test('a redacted value is in none of the places that show it otherwise', async t => {
  const placesWith = (shown: Record<string, string>) =>
    Object.keys(shown).filter(at => shown[at]!.includes(SECRET))
  const unprotected = await shownEverywhere(t, [])
  assert.deepEqual(placesWith(unprotected), Object.keys(unprotected))
  assert.deepEqual(placesWith(await shownEverywhere(t, ['card'])), [])
})

test("a worker without tracing hides the runtime's fields, and 'redactLogs: false' shows them in the runtime", async t => {
  const settings = settingsFor(t)
  const { path, limits } = settings
  const [own, workers] = [keptLog(), keptLog()]
  await using runtime = await createRuntime({
    ...settings,
    redact: ['card'],
    redactLogs: false,
    logger: own.logger,
    queues: 'elsewhere',
  })
  await using _ = await createWorker({
    path,
    limits,
    logger: workers.logger,
    queue: 'bank',
    activities: { charge },
  })
  await runtime.actor(payment, 'p').start(purchase())
  await assert.rejects(runtime.actor(payment, 'p').output())
  assert.match(workers.text, /charging .*\[redacted\]/)
  assert.deepEqual([own.text.includes(SECRET), workers.text.includes(SECRET)], [true, false])
})

test("with 'redact', a viewer is told why it gets no blob, while a worker and a customer get theirs", async t => {
  const settings = settingsFor(t)
  await using runtime = await createRuntime({ ...settings, redact: ['card'], queues: 'elsewhere' })
  await runtime.actor(payment, 'p').start(purchase())
  let authorize = viewer!
  await using client = await connect({ ...settings, authorize: (...given) => authorize(...given) })
  const download = async () =>
    (await client.fetch(new Request(`http://localhost/blobs/${hash('sha256', FILE)}`))).text()

  assert.match(
    await download(),
    /needs the role 'work', because a blob may contain a field that 'redact' hides/,
  )
  authorize = (_, { role }) => role === 'work' && 'worker'
  assert.equal(await download(), FILE)
  authorize = () => ({ caller: 'ann', selectors: ['all'] })
  const page = createClient<[typeof payment]>({
    url: 'http://localhost',
    fetch: (url, init) => client.fetch(new Request(url, init)),
  })
  const { card, file } = await page.actor('payment', 'p').select('all')
  assert.deepEqual([card, await file!.text()], ['[redacted]', FILE])
})

test("a client's open stream hides a field that a deploy has added to the runtime's list", async t => {
  const settings = { ...settingsFor(t), queues: 'elsewhere' } as const
  await using before = await createRuntime(settings)
  const { queues: _, ...common } = settings
  await using client = await connect(common)
  const stream = await client.fetch(requestFor('changes', { address: 'payment/p', after: 0 }))
  await before.stop()
  await using after = await createRuntime({ ...settings, redact: ['card'] })
  // The client uses the list that it has read for a second.
  const { clock } = (client as unknown as BaseClient).handlerDeps
  const elapsed = clock.elapsed.bind(clock)
  t.mock.method(clock, 'elapsed', () => elapsed() + 1_000)

  await after.actor(payment, 'p').start(purchase())
  assert.match(await textOf(stream), /"card":"\[redacted\]"/)
})
