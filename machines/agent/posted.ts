/** Reads and checks the body that `useChat` posts to `chatResponse`. */
import type { UIMessage } from 'ai'
import { forgeryProblem } from '#actors/util/forged-requests.ts'

const REQUEST_BYTES_MAX = 128 * 1024 * 1024

export interface Posted {
  readonly messages: readonly UIMessage[]
  readonly trigger: unknown
  readonly messageId: string | undefined
}

/** Becomes a response with this status and this text. */
export class Refusal extends Error {
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

function assertNotForged({ url, headers }: Request): void {
  const isJson = /^application\/json\s*(;|$)/i.test(headers.get('content-type') ?? '')
  const problem = forgeryProblem({ host: new URL(url).host, ...Object.fromEntries(headers) }, isJson)
  if (problem !== undefined) throw new Refusal(403, problem)
}

export async function readPosted(request: Request, bytesMax = REQUEST_BYTES_MAX): Promise<Posted> {
  assertNotForged(request)
  if (request.bodyUsed)
    throw new TypeError("chatResponse: the request's body was read before; read request.clone() instead")
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of request.body ?? []) {
    bytes += chunk.length
    if (bytes > bytesMax)
      throw new Refusal(
        413,
        `the request has more than ${bytesMax} bytes (requestBytesMax); post only the newest messages`,
      )
    chunks.push(chunk)
  }
  let body: Record<string, unknown>
  try {
    body = Object(JSON.parse(Buffer.concat(chunks).toString()))
  } catch {
    throw new Refusal(400, 'expected JSON as the body')
  }
  // The default transport posts all `messages`. A custom one may post only the newest `message`.
  const { message, messages = message ? [message] : [], trigger, messageId = null } = body
  if (messageId !== null && typeof messageId !== 'string')
    throw new Refusal(400, 'messageId: expected a string')
  if (!Array.isArray(messages)) throw new Refusal(400, 'messages: expected an array')
  const invalid = messages.findIndex(
    message =>
      typeof message?.id !== 'string' ||
      !Array.isArray(message.parts) ||
      message.parts.some((part: UIMessage['parts'][0]) => typeof part?.type !== 'string'),
  )
  if (invalid !== -1) throw new Refusal(400, `messages.${invalid}: expected a UIMessage with an id and parts`)
  return { messages, trigger, messageId: messageId ?? undefined }
}
