/**
 * A support agent behind `useChat`: `npm run chat`. Reload the page or kill this process during an answer, and the answer continues.
 * There is no login here. A real server checks who may open a chat, and lets only staff approve a refund.
 * Its tools must also check whose order it is: these look up and refund any order that a user names.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { serve } from '@hono/node-server'
import { serveStatic } from '@hono/node-server/serve-static'
import { Hono } from 'hono'
import { createRuntime } from 'perdure'
import { chatResponse } from 'perdure/agents'
import { type Answer, type ChatRequest, callsTools, says } from '../model-server.js'
import { refunds } from '../refunds.js'
import { setup } from '../setup.js'

const { model, path, port } = await setup(scripted)
const TOTAL = 80
/** Stands in for a payment provider's ledger. Unlike that, it is lost with this process. */
const ledger = new Map<string, { id: string; amount: number }>()
const support = refunds(model, {
  find: async () => ({ total: TOTAL }),
  async refund(id, amount, key) {
    // A repeated attempt has the same key. A regenerated answer has a new one, so only the cap stops it.
    const left = [...ledger.values()].reduce(
      (rest, paid) => (paid.id === id ? rest - paid.amount : rest),
      TOTAL,
    )
    if (!ledger.has(key) && amount > left) return `refused: only ${left} of this order is left`
    ledger.set(key, { id, amount })
    return `refunded ${amount}`
  },
})
const runtime = await createRuntime({ actors: [support], path })

const app = new Hono()
app.all('/api/chat/:id/*', ({ req }) =>
  chatResponse(runtime.actor(support, req.param('id')), req.raw, {
    mayApprove: true,
    onError: ({ code, name }) => `The assistant could not answer (${code ?? name}).`,
  }),
)
app.use(serveStatic({ root: `${import.meta.dirname}/public` }))
serve({ fetch: app.fetch, hostname: '127.0.0.1', port }, ({ port }) =>
  console.log(`http://127.0.0.1:${port}`),
)

/** Stands in for a model. */
function scripted({ messages }: ChatRequest): Answer {
  const { role, content } = messages.at(-1)!
  const text = JSON.stringify(content)
  const slowly = (start: string) =>
    says(
      `${start} I write slowly, so that you can reload this page, or kill the server and start it again. Either way you get this answer whole, and only once.`,
      () => sleep(150),
    )
  if (role === 'tool' && text.includes('total')) return callsTools(['refund', { id: 'o-1', amount: 80 }])
  if (role === 'tool')
    return slowly(text.includes('refunded') ? 'I have refunded 80.' : 'Nothing was refunded.')
  if (/\brefund\b/i.test(text)) return callsTools(['findOrder', { id: 'o-1' }])
  return slowly(
    `${Array.isArray(content) ? 'Thank you for the file. ' : ''}Ask me for a refund to see an approval.`,
  )
}
