/** Places and approves an order with plain NATS requests, as any language can. */
import { connect, headers } from '@nats-io/transport-node'

type Reply =
  | { ok: true; snapshot: { value: string } }
  | { ok: false; error: { code: string; message: string } }

const servers = process.env.NATS_URL ?? 'nats://127.0.0.1:4222'
const key = process.argv[2] ?? `o-${Temporal.Now.instant().epochMilliseconds}`

const connection = await connect({ servers })

async function ask(event: object, options: Record<string, string> = {}) {
  const header = headers()
  for (const [name, value] of Object.entries(options)) header.set(name, value)
  const message = await connection.request(
    `perdure.ask.order.${key}`,
    JSON.stringify(event),
    { headers: header, timeout: 35_000 },
  )
  const reply = message.json<Reply>()
  if (!reply.ok) throw new Error(`${reply.error.code}: ${reply.error.message}`)
  return reply.snapshot
}

await ask(
  { type: '$start', input: { product: 'tea', cents: 900 } },
  { 'Perdure-Until': 'approval' },
)
const snapshot = await ask(
  { type: 'APPROVE', by: 'ann' },
  { 'Perdure-Command-Id': 'approval', 'Perdure-Until': 'done' },
)
console.log(`Order ${key} is ${snapshot.value}.`)
await connection.close()
