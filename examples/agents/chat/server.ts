/**
 * A support chat with a page for the customer and a page for the staff: `npm run chat`. Reload a page or kill this
 * process during an answer, and the answer continues.
 *
 * There is no login here. A real server checks who may open a chat, and lets only staff reach `/api/staff`. Its tools
 * must also check whose order it is: these look up and refund any order that a customer names.
 */
import { once } from 'node:events'
import { join } from 'node:path'
import { serve } from '@hono/node-server'
import { serveStatic } from '@hono/node-server/serve-static'
import { Hono } from 'hono'
import { streamSSE } from 'hono/streaming'
import { createRuntime } from 'perdure'
import { chatResponse } from 'perdure/agents'
import { setup } from '../setup.ts'
import { defineSupport, handover, PUBLIC_TOOLS, type Stamp } from './actors.ts'
import { staffRoutes } from './staff-routes.ts'
import { refundsIn, scripted } from './stand-ins.ts'

const { model, path, port } = await setup(scripted)
const support = defineSupport(model, refundsIn(join(path, 'refunds.json')))
const runtime = await createRuntime({ actors: [support, handover], path })

const app = new Hono()
// This route tells the page only that the chat has changed. A snapshot would contain the private calls.
app.get('/api/chat/:id/changes', context =>
  streamSSE(context, async stream => {
    const notify = () => void stream.writeSSE({ data: 'changed', retry: 1_000 })
    const subscription = runtime.actor(support, context.req.param('id')).subscribe(notify)
    // The chat may have changed while the page was not connected.
    notify()
    const { signal } = context.req.raw
    if (!signal.aborted) await once(signal, 'abort')
    subscription.unsubscribe()
  }),
)
app.all('/api/chat/:id/*', async ({ req }) => {
  const id = req.param('id')
  const isWithStaff = (await runtime.actor(handover, id).getSnapshot())?.context.isWithStaff
  return chatResponse(runtime.actor(support, id), req.raw, {
    mode: isWithStaff ? 'append' : 'steer',
    publicTools: PUBLIC_TOOLS,
    endAtPrivateCalls: true,
    metadata: { at: Date.now(), isForStaff: isWithStaff === true } satisfies Stamp,
    onError: ({ code, name }) => `The assistant could not answer (${code ?? name}).`,
  })
})
app.route('/api/staff', staffRoutes(runtime, support))
app.use(serveStatic({ root: join(import.meta.dirname, '../../../dist/examples/agents/chat/public') }))
serve({ fetch: app.fetch, hostname: '127.0.0.1', port }, ({ port }) => {
  console.log(`http://127.0.0.1:${port}`)
  console.error(`The staff's page is at http://127.0.0.1:${port}/staff.html`)
})
