/**
 * A support agent behind `useChat`: `npm run chat`. Reload the page or kill this process during an answer, and the answer continues.
 * There is no login here. A real server checks who may open a chat, and takes approvals from staff only.
 */
import { readFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { createUIMessageStreamResponse, type UIMessage } from 'ai'
import Fastify from 'fastify'
import { createRuntime } from 'perdure'
import { chatMessages, chatStream } from 'perdure/agents'
import { type Answer, type ChatRequest, callsTools, says } from '../model-server.js'
import { refunds } from '../refunds.js'
import { setup } from '../setup.js'

const { model, path, port } = await setup(scripted)
const support = refunds(model, {
  find: async () => ({ total: 80 }),
  refund: async (_, amount) => `refunded ${amount}`,
})
const runtime = await createRuntime({ actors: [support], path })

const chat = (id: string) => runtime.actor(support, id)
const answer = (id: string) =>
  createUIMessageStreamResponse({ stream: chatStream(chat(id), { replay: true }) })
const file = (name: string) => readFile(new URL(name, import.meta.url))

type Route<Body = unknown> = { Params: { id: string }; Body: Body }

const server = Fastify()
server.get('/', async (_, reply) => reply.type('text/html').send(await file('index.html')))
server.get('/page.js', async (_, reply) => reply.type('text/javascript').send(await file('page.js')))
server.get<Route>('/api/chat/:id', ({ params }) => chatMessages(chat(params.id), { last: 100 }))
server.get<Route>('/api/chat/:id/stream', async ({ params }) => answer(params.id))
server.post<Route<{ id: string; message: UIMessage }>>('/api/chat', async ({ body: { id, message } }) => {
  await chat(id).send({ type: 'MESSAGE', message })
  return answer(id)
})
server.post<Route>('/api/chat/:id/stop', ({ params }) => chat(params.id).send({ type: 'STOP' }))
server.post<Route<{ toolCallId: string; approved: boolean }>>('/api/chat/:id/approval', ({ params, body }) =>
  chat(params.id).send({ type: 'TOOL_APPROVAL', toolCallId: body.toolCallId, approved: body.approved }),
)
console.log(await server.listen({ port, host: '127.0.0.1' }))

function scripted({ messages }: ChatRequest): Answer {
  const { role, content } = messages.at(-1)!
  if (role === 'user' && /refund/i.test(content ?? ''))
    return callsTools(['refund', { id: 'o-1', amount: 80 }])
  const start = role === 'tool' ? `The shop says: ${content}.` : 'Ask me for a refund to see an approval.'
  const rest =
    'I write slowly, so that you can reload this page, or kill the server and start it again. Either way you will get this answer whole, and only once.'
  return says(`${start} ${rest}`, () => sleep(250))
}
