/**
 * Erases chats whose answers were cut off in different ways. Each answer's text is a number in a pattern that this
 * program has nowhere else. It prints the chats whose text is on the heap before the erasure, and those after it.
 * Argument: the data directory.
 */
import { getHeapSnapshot } from 'node:v8'
import { APICallError, type LanguageModel } from 'ai'
import { chatResponse, defineAgent } from '#machines/agent/index.ts'
import { createRuntime } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'

const CHATS = ['streaming', 'between attempts', 'stopped between attempts', 'failed', 'prepared'] as const
type Chat = (typeof CHATS)[number]

/** Makes a flat string, since a heap snapshot shows a concatenated one in pieces. */
const textOf = (chat: Chat) => Buffer.from(`<<${CHATS.indexOf(chat)}>>`).toString()

let posted = 0
let answer: { readonly chat: Chat; readonly statusCode?: number }
/** The SDK's mock model would keep its requests. */
const model = {
  specificationVersion: 'v4',
  provider: 'test',
  modelId: 'test',
  supportedUrls: {},
  async doStream() {
    const { chat, statusCode } = answer
    const start = (controller: ReadableStreamDefaultController) => {
      controller.enqueue({ type: 'text-start', id: 'text' })
      controller.enqueue({ type: 'text-delta', id: 'text', delta: textOf(chat) })
      if (statusCode === undefined) return
      const responseHeaders = { 'retry-after': '3600' }
      const details = { statusCode, responseHeaders, message: 'refused', url: 'mock', requestBodyValues: {} }
      controller.enqueue({ type: 'error', error: new APICallError(details) })
      controller.close()
    }
    return { stream: new ReadableStream({ start }) }
  },
} as unknown as LanguageModel

const plain = defineAgent({ type: 'plain', version: '1', model })
const prepared = defineAgent({
  type: 'prepared',
  version: '1',
  model,
  prepareCall: ({ prompt, ...settings }) => ({ ...settings, messages: [...(prompt as never[])] }),
})
const logger = { warn() {}, error() {} }
await using runtime = await createRuntime({ actors: [plain, prepared], path: process.argv[2]!, logger })
const actorOf = (chat: Chat) =>
  runtime.actor(chat === 'prepared' ? prepared : plain, String(CHATS.indexOf(chat)))

/** Posts a message, and waits until the answer has got as far as it can. */
async function ask(chat: Chat, statusCode?: number): Promise<void> {
  answer = { chat, ...(statusCode !== undefined && { statusCode }) }
  const actor = actorOf(chat)
  const messages = [{ id: `m-${++posted}`, role: 'user', parts: [{ type: 'text', text: 'Help' }] }]
  const headers = { 'content-type': 'application/json' }
  const request = new Request('http://127.0.0.1/chat', {
    method: 'POST',
    headers,
    body: JSON.stringify({ messages }),
  })
  for await (const bytes of (await chatResponse(actor, request)).body!)
    if (statusCode === undefined ? Buffer.from(bytes).includes('text-delta') : statusCode === 529) break
  if (statusCode === 529) await until(async () => (await actor.pending()).find(call => call.lastError))
}

async function chatsOnHeap(): Promise<Chat[]> {
  const heap = Buffer.concat(await Array.fromAsync(getHeapSnapshot()))
  const bytesOf = (index: number) => Buffer.from([60, 60, 48 + index, 62, 62])
  return CHATS.filter((_, index) => heap.includes(bytesOf(index)))
}

await ask('streaming')
await ask('between attempts', 529)
await ask('stopped between attempts', 529)
await actorOf('stopped between attempts').ask({ type: 'STOP' }, { until: 'idle' })
await ask('failed', 402)
// `prepareCall` gets the text of the first answer with the second message.
await ask('prepared', 402)
await ask('prepared', 529)

const before = await chatsOnHeap()
for (const chat of CHATS) await actorOf(chat).erase()
console.log(JSON.stringify({ before, after: await chatsOnHeap() }))
