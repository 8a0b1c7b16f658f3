/**
 * JetStream's atomic batch on the wire: messages with one `Nats-Batch-Id`, the last of which requests the commit. All
 * are sent without waiting; one answer accepts or refuses the whole batch.
 */
import { headers, type NatsConnection, nuid } from '@nats-io/transport-node'
import { REQUEST_TIMEOUT_MS } from '../timeouts.ts'

export interface BatchMessage {
  readonly subject: string
  readonly data?: string | Uint8Array
  /** The last sequence that the publisher expects on the subject. */
  readonly expected?: number
  readonly headers?: Readonly<Record<string, string>>
}

export interface BatchReply {
  /** The stream sequence of the batch's last message; the others directly precede it. */
  readonly seq: number
  readonly count?: number
  readonly error?: { readonly code: number; readonly err_code: number; readonly description: string }
}

export interface BatchPart {
  readonly id?: string
  /** The number of its first message in the batch, from 1. */
  readonly from?: number
  readonly timeoutMs?: number
}

/** Publishes and commits. `part` continues a batch that was opened before. */
export async function commitBatch(
  nc: NatsConnection,
  messages: readonly BatchMessage[],
  { id = nuid.next(), from = 1, timeoutMs = REQUEST_TIMEOUT_MS }: BatchPart = {},
): Promise<BatchReply> {
  const last = messages.length - 1
  for (const [index, message] of messages.entries()) {
    const marked = marks(id, from + index, message)
    const data = message.data ?? ''
    if (index < last) nc.publish(message.subject, data, { headers: marked })
    else {
      marked.set('Nats-Batch-Commit', '1')
      const answer = await nc.request(message.subject, data, { headers: marked, timeout: timeoutMs })
      return answer.json<BatchReply>()
    }
  }
  throw new Error('a batch has at least one message')
}

/** Opens a batch with its first message, and leaves it open. Returns the error if the server refuses it. */
export async function openBatch(
  nc: NatsConnection,
  id: string,
  message: BatchMessage,
): Promise<BatchReply['error']> {
  const options = { headers: marks(id, 1, message), timeout: REQUEST_TIMEOUT_MS }
  const answer = await nc.request(message.subject, message.data ?? '', options)
  return answer.data.length === 0 ? undefined : answer.json<BatchReply>().error
}

function marks(id: string, number: number, message: BatchMessage): ReturnType<typeof headers> {
  const marked = headers()
  marked.set('Nats-Batch-Id', id)
  marked.set('Nats-Batch-Sequence', String(number))
  if (message.expected !== undefined)
    marked.set('Nats-Expected-Last-Subject-Sequence', String(message.expected))
  for (const [name, value] of Object.entries(message.headers ?? {})) marked.set(name, value)
  return marked
}
