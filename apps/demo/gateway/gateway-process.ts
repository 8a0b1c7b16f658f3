/**
 * The gateway's process: HTTP on a free local port, which it reports to the parent process.
 *
 * POST /charges {key, orderId, amount} → {receiptId}
 * POST /refunds {key, amount} → {refunded}
 * POST /faults {timeout: 0.3, …} → the faults from now on
 *
 * Arguments: the path of the ledger; the faults (faults.ts).
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { fateOf } from './fate.ts'
import { answerMsMax, faultsWith, noFaults, parseFaults } from './faults.ts'
import { type Charge, Gateway, type GatewayAnswer, type Refund } from './gateway.ts'
import { LedgerFile } from './ledger.ts'

const bodyBytesMax = 10_000

const [ledgerPath = 'ledger.ndjson', written = ''] = process.argv.slice(2)
const gateway = new Gateway(new LedgerFile(ledgerPath))
let faults = faultsWith(noFaults, parseFaults(written))
/** Number of requests by kind and key. */
const met = new Map<string, number>()

const server = createServer((request, response) => {
  let text = ''
  request.setEncoding('utf8')
  request.on('data', (chunk: string) => {
    text += chunk
    if (text.length > bodyBytesMax) request.destroy()
  })
  request.on('end', () => {
    serve(request, text, response).catch((error: Error) =>
      send(response, { status: 400, body: { error: error.message } }),
    )
  })
})
server.keepAliveTimeout = 60_000
server.listen(0, '127.0.0.1', () => process.send?.({ port: (server.address() as AddressInfo).port }))

// The gateway ends with its parent process.
process.on('disconnect', () => process.exit())

async function serve(
  { method, url }: IncomingMessage,
  text: string,
  response: ServerResponse,
): Promise<void> {
  const what = `${method} ${url}`
  if (what === 'POST /charges') await meet('charge', JSON.parse(text) as Charge, response)
  else if (what === 'POST /refunds') await meet('refund', JSON.parse(text) as Refund, response)
  else if (what === 'POST /faults') {
    faults = faultsWith(faults, JSON.parse(text) as Record<string, unknown>)
    send(response, { status: 200, body: faults })
  } else {
    const error = `expected POST /charges, /refunds or /faults, found ${what}`
    send(response, { status: 404, body: { error } })
  }
}

/** Handles a charge or a refund, with the fault that `fateOf` chooses for it. */
async function meet(
  request: 'charge' | 'refund',
  body: Charge | Refund,
  response: ServerResponse,
): Promise<void> {
  const about = `${request} ${body.key}`
  const nth = (met.get(about) ?? 0) + 1
  met.set(about, nth)
  const { moves, answer, afterMs } = fateOf(faults, request, body.key, nth)
  if (afterMs > 0) await delay(afterMs)
  // `moves` says whether the request is carried out, and `answer` what the client then gets. Only a charge has an
  // `orderId`.
  const reply = !moves
    ? gateway.turnAway(request, body, answer)
    : 'orderId' in body
      ? gateway.charge(body, answer)
      : gateway.refund(body, answer)
  // A late answer is sent after the client's time limit has passed.
  if (answer === 'dropped') response.destroy()
  else if (answer === 'late') setTimeout(send, 1.5 * answerMsMax(faults), response, reply)
  else if (answer !== 'never') send(response, reply)
}

function send(response: ServerResponse, { status, body }: GatewayAnswer): void {
  if (response.destroyed) return
  const bytes = JSON.stringify(body)
  response.writeHead(status, {
    'content-type': 'application/json',
    'content-length': Buffer.byteLength(bytes),
  })
  response.end(bytes)
}
