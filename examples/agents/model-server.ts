/** A scripted model on loopback. It speaks OpenAI's chat completions protocol, with and without streaming. */
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { createOpenAICompatible } from '@ai-sdk/openai-compatible'
import type { LanguageModel } from 'ai'

export interface ChatMessage {
  readonly role: 'system' | 'user' | 'assistant' | 'tool'
  readonly content: string | null
  readonly tool_call_id?: string
  readonly tool_calls?: readonly { id: string; function: { name: string; arguments: string } }[]
}

export interface ChatRequest {
  readonly model: string
  readonly messages: readonly ChatMessage[]
  readonly tools?: readonly { function: { name: string; parameters: object } }[]
  readonly stream?: boolean
}

/** Answers a request, or leaves it open. */
export type Answer = (response: ServerResponse, request: ChatRequest) => unknown

/** The answers in their order, or a function that chooses one for each request. */
export type Script = readonly Answer[] | ((request: ChatRequest, path: string) => Answer)

export interface ModelServer extends AsyncDisposable {
  readonly url: string
  /** The requests to all paths, oldest first. Kept only when the script is a list. */
  readonly requests: { readonly path: string; readonly body: ChatRequest }[]
  /** The messages of those requests that went to the model. */
  readonly prompts: (readonly ChatMessage[])[]
}

const USAGE = { prompt_tokens: 10, completion_tokens: 5, total_tokens: 15 }

export async function startModelServer(script: Script): Promise<ModelServer> {
  const requests: ModelServer['requests'] = []
  const server = createServer(async (request, response) => {
    const path = request.url ?? ''
    const body = (await json(request).catch(() => undefined)) as ChatRequest | undefined
    if (body === undefined) return response.writeHead(400).end()
    const answer =
      typeof script === 'function' ? script(body, path) : script[requests.push({ path, body }) - 1]
    return (answer ?? status(400, {}, 'the script has no more answers'))(response, body)
  })
  await once(server.listen({ port: 0, host: '127.0.0.1', backlog: 4_096 }), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    get prompts() {
      return requests
        .filter(request => request.path === '/chat/completions')
        .map(request => request.body.messages)
    },
    async [Symbol.asyncDispose]() {
      server.closeAllConnections()
      server.close()
    },
  }
}

/** Any model of the AI SDK can take its place, such as `openai('gpt-5')`. */
export function modelAt(baseURL: string, modelId = 'scripted'): LanguageModel {
  const provider = { name: 'scripted', baseURL, includeUsage: true, supportsStructuredOutputs: true }
  return createOpenAICompatible(provider)(modelId)
}

export const hangs: Answer = () => {}

/** A refusal, such as `status(429, { 'retry-after': '1' })`. */
export const status =
  (code: number, headers: Record<string, string> = {}, message = 'refused'): Answer =>
  response =>
    response.writeHead(code, headers).end(JSON.stringify({ error: { message } }))

/** An answer that ends in the middle. */
export const broken: Answer = (response, { stream }) =>
  response.end(stream ? chunk({ delta: { content: 'Half of an ans' } }) : '{"choices":[{"mess')

export const slow =
  (delayMs: number, answer: Answer): Answer =>
  async (response, request) => {
    await sleep(delayMs)
    return answer(response, request)
  }

/** A text. With `beforeWord` a stream sends it word by word, and awaits that function before each. */
export const says =
  (text: string, beforeWord?: (index: number) => unknown): Answer =>
  async (response, request) => {
    if (beforeWord === undefined || !request.stream)
      return finish(response, request, { content: text }, 'stop')
    for (const [index, content] of text.split(/(?= )/).entries()) {
      await beforeWord(index)
      if (response.destroyed) return
      response.write(chunk({ delta: { content } }))
    }
    finish(response, request, {}, 'stop')
  }

/** Streams some reasoning before the answer. */
export const reasons =
  (text: string, answer: Answer): Answer =>
  (response, request) => {
    if (request.stream) response.write(chunk({ delta: { reasoning_content: text } }))
    return answer(response, request)
  }

/** The ids of the calls repeat from answer to answer, as those of some providers do. */
export const callsTools =
  (...calls: readonly (readonly [name: string, input: object])[]): Answer =>
  (response, request) => {
    const toolCalls = calls.map(([name, input], index) => ({
      index,
      id: `call_${index}`,
      type: 'function',
      function: { name, arguments: JSON.stringify(input) },
    }))
    finish(response, request, { tool_calls: toolCalls }, 'tool_calls')
  }

function finish(response: ServerResponse, { stream }: ChatRequest, message: object, reason: string): void {
  response.end(
    stream
      ? `${chunk({ delta: message, finish_reason: reason }, USAGE)}data: [DONE]\n\n`
      : JSON.stringify({ choices: [{ index: 0, message, finish_reason: reason }], usage: USAGE }),
  )
}

function chunk(choice: object, usage?: object): string {
  return `data: ${JSON.stringify({ choices: [choice], usage })}\n\n`
}
