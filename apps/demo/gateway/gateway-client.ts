/**
 * The HTTP client of the gateway, with persistent connections and a time limit for answers.
 */
import { Agent, type ClientRequest, request } from 'node:http'
import type { Charge, Refund } from './gateway.ts'

const host = '127.0.0.1'

/** More than the orders in flight: waiting for a connection would count as waiting for an answer. */
const connectionsMax = 256

/** The gateway refused the request. A retry would not help, and the gateway is working. */
export class RefusedError extends Error {
  readonly code: 'CardDeclined' | 'Refused'

  constructor(path: string, status: number, text: string) {
    super(`gateway: POST ${path} was answered ${status}: ${text}`)
    this.name = 'RefusedError'
    this.code = status === 402 ? 'CardDeclined' : 'Refused'
  }
}

/** No answer in time. The request may have been carried out, so it must be repeated with the same key. */
class NoAnswerError extends Error {
  readonly code = 'NoAnswer'

  constructor(path: string, answerMsMax: number) {
    super(`gateway: POST ${path} was not answered within ${answerMsMax} ms`)
    this.name = 'NoAnswerError'
  }
}

export class GatewayClient {
  readonly #port: number
  readonly #answerMsMax: number
  readonly #agent = new Agent({ keepAlive: true, maxSockets: connectionsMax })

  constructor(port: number, answerMsMax: number) {
    this.#port = port
    this.#answerMsMax = answerMsMax
  }

  /** @throws RefusedError, NoAnswerError, or the error of the connection. */
  async charge({ key, orderId, amount }: Charge, signal?: AbortSignal): Promise<{ receiptId: string }> {
    return (await this.#post('/charges', { key, orderId, amount }, signal)) as { receiptId: string }
  }

  /** @throws as `charge`. */
  async refund({ key, amount }: Refund, signal?: AbortSignal): Promise<{ refunded: boolean }> {
    return (await this.#post('/refunds', { key, amount }, signal)) as { refunded: boolean }
  }

  close(): void {
    this.#agent.destroy()
  }

  /** Ends the request with `destroy`, which costs less than combining two signals for its option `signal`. */
  async #post(path: string, body: object, signal?: AbortSignal): Promise<unknown> {
    signal?.throwIfAborted()
    const posting = this.#send(path, JSON.stringify(body))
    const abort = () => posting.destroy(signal?.reason)
    const giveUp = () => posting.destroy(new NoAnswerError(path, this.#answerMsMax))
    const deadline = setTimeout(giveUp, this.#answerMsMax)
    signal?.addEventListener('abort', abort)
    try {
      const { status, text } = await answerTo(posting)
      if (status === 200) return JSON.parse(text)
      if (status < 500) throw new RefusedError(path, status, text)
      throw new Error(`gateway: POST ${path} was answered ${status}: ${text}`)
    } finally {
      clearTimeout(deadline)
      signal?.removeEventListener('abort', abort)
    }
  }

  #send(path: string, json: string): ClientRequest {
    const port = this.#port
    const length = String(Buffer.byteLength(json))
    const headers = ['host', `${host}:${port}`, 'content-type', 'application/json', 'content-length', length]
    return request({ host, port, method: 'POST', path, agent: this.#agent, headers }).end(json)
  }
}

function answerTo(posting: ClientRequest): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    posting.on('error', reject)
    posting.on('response', response => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk))
      response.on('error', reject)
      response.on('end', () =>
        resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString() }),
      )
    })
  })
}
