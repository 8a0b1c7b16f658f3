/** The service's HTTP routes. */
import Fastify, { type FastifyInstance } from 'fastify'
import { httpStatusOf, PerdureError, type Runtime } from 'perdure'
import { authorize } from './access.ts'
import { type OrderInput, order } from './order.ts'

type OrderRoute<Body = unknown> = { Params: { id: string }; Body: Body }

const HEALTH_CHECKS = ['/healthz', '/readyz']
const NO_TOKEN = "send ADMIN_TOKEN or VIEWER_TOKEN as 'Authorization: Bearer TOKEN'"

export function createApi(
  runtime: Pick<Runtime, 'actor' | 'page' | 'handler'>,
): FastifyInstance {
  const api = Fastify({ logger: { level: 'error' } })

  const routes: string[] = []
  api.addHook('onRoute', ({ method, url }) => {
    if (method !== 'HEAD') routes.push(`${method} ${url}`)
  })

  // A handle may do everything, so the routes ask `authorize` themselves.
  api.addHook('onRequest', async (request, reply) => {
    if (HEALTH_CHECKS.includes(request.routeOptions.url ?? '')) return
    const role = request.method === 'GET' ? 'view' : 'act'
    const caller = authorize(request.raw, { role })
    if (caller === undefined)
      return reply.code(401).send({ code: 'Unauthorized', message: NO_TOKEN })
    if (caller === false) return reply.code(403).send({ code: 'Forbidden' })
  })

  // The routes, and the newest orders. `next` is the address of the following page.
  api.get<{ Querystring: { cursor?: string } }>('/', async request => {
    const { rows, cursor } = await runtime.page(order, {
      order: 'newest',
      cursor: request.query.cursor,
    })
    const orders = rows.map(({ key, value }) => ({ id: key, state: value }))
    return { routes, orders, next: cursor && `/?cursor=${cursor}` }
  })

  api.post<OrderRoute<OrderInput>>('/orders/:id', async request => {
    const handle = runtime.actor(order, request.params.id)
    await handle.start(request.body)
    const snapshot = await handle.waitFor(({ value }) => value !== 'reserving')
    return { state: snapshot.value }
  })

  api.get<OrderRoute>('/orders/:id', async (request, reply) => {
    const snapshot = await runtime.actor(order, request.params.id).getSnapshot()
    if (!snapshot) return reply.code(404).send({ code: 'NotFound' })
    return { state: snapshot.value, ...snapshot.context }
  })

  api.post<OrderRoute<{ by: string }>>('/orders/:id/approve', async request => {
    const handle = runtime.actor(order, request.params.id)
    const { snapshot } = await handle.ask(
      { ...request.body, type: 'APPROVE' },
      { id: 'approval', until: 'done', timeoutMs: '10s' },
    )
    return { state: snapshot.value }
  })

  api.post<OrderRoute>('/orders/:id/cancel', async request => {
    const handle = runtime.actor(order, request.params.id)
    const { snapshot } = await handle.ask(
      { type: 'CANCEL' },
      { id: 'cancellation', until: 'done', timeoutMs: '10s' },
    )
    return { state: snapshot.value }
  })

  for (const path of HEALTH_CHECKS)
    api.get(path, (request, reply) => runtime.handler(request.raw, reply.hijack().raw))

  api.setErrorHandler((error, _request, reply) => {
    if (!(error instanceof PerdureError)) throw error // Fastify answers the others.
    const { code, message } = error
    return reply.code(httpStatusOf(error)).send({ code, message })
  })

  return api
}
