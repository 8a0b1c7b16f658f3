/** An account with a secret, behind a real HTTP server, for the tests of grants and of `perdure/client`. */
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { TestContext } from 'node:test'
import { pino } from 'pino'
import { z } from 'zod'
import { createClient, type Live, type WebClientOptions } from '#runtime/addons/web/client.ts'
import type { BaseClient } from '#runtime/api/client/base-client.ts'
import { fetchHandler } from '#runtime/api/http/fetch.ts'
import { type HandlerDeps, httpHandler } from '#runtime/api/http/handler.ts'
import { connect, defineWorkflow, type RuntimeOptions } from '#runtime/index.ts'
import { temporaryDirectory } from './journal-files.ts'
import { startRuntime } from './members.ts'
import { TIMEOUT_MS, testLimits } from './timeouts.ts'
import { until } from './until.ts'

export const SECRET = 'the-margin'
const none = z.object({})

export const account = defineWorkflow({
  type: 'account',
  version: '1',
  events: {
    ADD: z.object({ n: z.number() }),
    NOTE: none,
    RECEIPT: none,
    REFUSED: none,
    REJECTED: none,
    FAIL: none,
  },
  replies: { ADD: z.number() },
  context: { total: 0, notes: 0, secret: SECRET, files: [] as Blob[] },
  create: () => [] as Blob[],
  accepts: { REFUSED: (_, { secret }) => secret },
  selectors: {
    view: ({ context }) => ({ total: context.total, since: new Date(5), file: context.files[0] }),
    times: ({ context }, _now, factor: bigint) => BigInt(context.total) * factor,
    secret: ({ context }) => context.secret,
    broken: ({ context }): string => {
      throw new Error(context.secret)
    },
  },
  *run({ receive, reply, reject, context }, files: Blob[]) {
    context.files = files
    for (;;) {
      const event = yield* receive(['ADD', 'NOTE', 'RECEIPT', 'REJECTED', 'FAIL'])
      if (event.type === 'FAIL') throw new Error(context.secret)
      if (event.type === 'REJECTED') reject(event, new Error(context.secret))
      if (event.type === 'RECEIPT') reply(event, files[1])
      if (event.type === 'NOTE') context.notes++
      if (event.type !== 'ADD') continue
      context.total += event.n
      reply(event, context.total)
    }
  },
})

/** @param isRemote whether the server is a client of the runtime, as a web process beside it is */
export async function webFixture(
  t: TestContext,
  options: Pick<RuntimeOptions, 'authorize' | 'redact'> = {},
  isRemote = false,
  cluster?: { servers: string; name: string },
) {
  const { path, remove } = temporaryDirectory()
  const settings = {
    actors: [account],
    limits: cluster ? { ...testLimits, leaveMsMax: 100 } : testLimits,
    logger: pino({ level: 'silent' }),
    authorize: () => true,
    ...options,
  }
  const runtime = await startRuntime({
    ...settings,
    path,
    ...(cluster && { cluster: { ...cluster, shards: 1 } }),
  })
  const served = isRemote ? await connect({ ...settings, ...(cluster ?? { path }) }) : runtime
  const streams: ServerResponse[] = []
  const server = createServer((request, response) => {
    if (request.url === '/page')
      return void response.writeHead(200, { 'content-type': 'text/html' }).end('<main></main>')
    if (request.url === '/actors/watch') streams.push(response)
    served.handler(request, response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(async () => {
    server.close().closeAllConnections()
    await served.close()
    await runtime.stop().finally(remove)
  })
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const clientWith = (own: Partial<WebClientOptions> = {}) =>
    createClient<[typeof account]>({ url, timeoutMs: TIMEOUT_MS, ...own })
  return { runtime, served, server, url, streams, clientWith, client: clientWith() }
}

/** A client of another handler on the same runtime, with some of its dependencies replaced. */
export function clientOn(served: object, replace: (deps: HandlerDeps) => Partial<HandlerDeps>) {
  const { api, handlerDeps } = served as BaseClient
  const handler = fetchHandler(httpHandler(api, { ...handlerDeps, ...replace(handlerDeps) }))
  return createClient<[typeof account]>({
    url: 'http://localhost',
    timeoutMs: TIMEOUT_MS,
    fetch: (url, init) => handler(new Request(url, init)),
  })
}

/** Collects what a watch reports until the test ends. */
export function watched(
  t: TestContext,
  handle: { watch(listener: never): { unsubscribe(): void } },
  options?: object,
) {
  const all: Live<unknown>[] = []
  const { unsubscribe } = Reflect.apply(handle.watch, handle, [
    (live: Live<unknown>) => all.push(live),
    options,
  ])
  t.after(unsubscribe)
  const reaches = (test: (live: Live<unknown>) => unknown) => until(() => all.slice(-1).find(test))
  return { all, reaches, unsubscribe }
}
