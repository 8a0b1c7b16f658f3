/** How the known errors of providers are read, after they have passed through the providers' own packages. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAnthropic } from '@ai-sdk/anthropic'
import { createGoogleGenerativeAI } from '@ai-sdk/google'
import { createOpenAI } from '@ai-sdk/openai'
import { createOpenAICompatible } from '@ai-sdk/openai-compatible'
import { type Provider, streamText } from 'ai'
import { type Answer, status } from '#examples/agents/model-server.ts'
import { chatMessages } from '#machines/agent/index.ts'
import * as errors from '#machines/agent/model-error.ts'
import { textOfMessages } from '#test/support/chat-page.ts'
import { refusingChat } from '#test/support/refusing-chat.ts'

type Kind = 'outage' | 'passing' | 'too long' | 'filter' | 'account' | 'form' | 'file' | 'final'
type Row = readonly [kind: Kind, status: number, message: string, code?: string]

/** The status of a row whose error comes within a stream of OpenAI's Responses API. */
const IN_STREAM = 200

const ANTHROPIC: Row[] = [
  ['too long', 400, 'prompt is too long: 213462 tokens > 200000 maximum'],
  ['too long', 400, 'input length and `max_tokens` exceed context limit: 190000 + 20000 > 200000'],
  ['too long', 413, 'Request exceeds the maximum allowed number of bytes.'],
  ['account', 400, 'Your credit balance is too low to access the Anthropic API.'],
  ['account', 400, 'You have reached your specified API usage limits.'],
  ['account', 401, 'invalid x-api-key'],
  ['outage', 529, 'Overloaded'],
  ['filter', 400, 'Output blocked by content filtering policy'],
  ['form', 400, 'messages.1.content.0: Invalid `signature` in `thinking` block'],
]

const OPENAI: Row[] = [
  ['too long', 400, 'Your input exceeds the context window of this model.', 'context_length_exceeded'],
  ['too long', IN_STREAM, 'Your input exceeds the context window of this model.', 'context_length_exceeded'],
  ['too long', 429, 'Request too large for gpt-4o on tokens per min (TPM): Limit 30000, Requested 37313.'],
  ['too long', IN_STREAM, 'Request too large for gpt-5 on tokens per min (TPM).', 'rate_limit_exceeded'],
  ['outage', 429, 'Rate limit reached for gpt-4o on tokens per min (TPM).', 'rate_limit_exceeded'],
  ['outage', IN_STREAM, 'exceeded token rate limit', 'rate_limit_exceeded'],
  ['outage', 429, 'You exceeded your current quota', 'insufficient_quota'],
  ['outage', IN_STREAM, 'The server had an error.', 'server_error'],
  ['filter', 400, 'Your prompt was flagged as potentially violating our usage policy.', 'invalid_prompt'],
  ['filter', 400, 'This content was flagged for possible cybersecurity risk.', 'cyber_policy'],
  ['filter', 400, "The prompt has triggered Azure OpenAI's content management policy.", 'content_filter'],
  ['filter', IN_STREAM, 'Refused.', 'cyber_policy'],
  ['filter', IN_STREAM, 'Refused.', 'bio_policy'],
  ['filter', IN_STREAM, 'Refused.', 'image_content_policy_violation'],
  ['filter', IN_STREAM, 'Not allowed.', 'content_policy_violation'],
  ['file', IN_STREAM, 'Refused.', 'failed_to_download_image'],
  ['file', IN_STREAM, 'Refused.', 'image_too_large'],
  ['file', IN_STREAM, 'Refused.', 'image_parse_error'],
  ['form', IN_STREAM, 'Refused.', 'invalid_image_url'],
  ['form', 404, "Item with id 'rs_1' not found."],
  ['passing', 400, 'Timeout while downloading the photo', 'invalid_image_url'],
]

const GOOGLE: Row[] = [
  [
    'too long',
    400,
    'The input token count (1196265) exceeds the maximum number of tokens allowed (1048575).',
  ],
  ['account', 400, 'API key not valid. Please pass a valid API key.'],
  ['account', 400, 'User location is not supported for the API use.'],
  ['outage', 503, 'The model is overloaded.'],
]

/** Amazon Bedrock, OpenRouter, DeepInfra, TGI and Kimi. */
const COMPATIBLE: Row[] = [
  ['too long', 400, 'Input is too long for requested model.'],
  ['too long', 400, 'Input Tokens Exceeded: Number of input tokens exceeds maximum length.'],
  ['outage', 429, 'Too many tokens, please wait before trying again.'],
  ['account', 400, 'The provided guardrail identifier is invalid.'],
  ['too long', 400, "This endpoint's maximum context length is 200000 tokens."],
  ['account', 402, 'Insufficient credits'],
  ['filter', 403, 'This model requires moderation on OpenRouter. Your input was flagged'],
  // These two pass by themselves, but nothing in them says so. Their fallbacks are provisional.
  ['file', 404, 'Provider returned error'],
  ['form', 400, 'No models provided'],
  ['too long', 400, 'Requested input length 9000 exceeds maximum input length 8192'],
  ['too long', 422, '`inputs` tokens + `max_new_tokens` must be <= 4096'],
  ['too long', 400, 'Your request exceeded model token limit: 131072'],
]

const eventsOf = (...events: object[]) => events.map(event => `data: ${JSON.stringify(event)}\n\n`).join('')

function responseOf([, status, message, code]: Row): Response {
  const error = { type: 'invalid_request_error', message, code }
  if (status !== IN_STREAM) return Response.json({ type: 'error', error }, { status })
  const created = { type: 'response.created', response: { id: 'r', created_at: 1, model: 'gpt-5' } }
  const failed = { type: 'response.failed', sequence_number: 1, response: { error: { code, message } } }
  return new Response(eventsOf(created, failed), { headers: { 'content-type': 'text/event-stream' } })
}

function kindOf(error: unknown): Kind {
  if (errors.isOutage(error)) return 'outage'
  if (new errors.ModelCallError(error).code === errors.FAILED) return 'passing'
  if (errors.isAccountProblem(error)) return 'account'
  if (errors.isPromptTooLong(error)) return 'too long'
  if (errors.isFiltered(error)) return 'filter'
  if (errors.mayConcernForm(error)) return 'form'
  return errors.mayConcernFile(error) ? 'file' : 'final'
}

for (const [name, rows, create] of [
  ['Anthropic', ANTHROPIC, createAnthropic],
  ['OpenAI', OPENAI, createOpenAI],
  ['Google', GOOGLE, createGoogleGenerativeAI],
  ['other providers', COMPATIBLE, createOpenAICompatible],
] as const)
  test(`the errors of ${name} are taken for their kinds`, async () => {
    const found: string[] = []
    for (const row of rows) {
      const provider: Pick<Provider, 'languageModel'> = create({
        name,
        apiKey: 'none',
        baseURL: 'http://127.0.0.1',
        fetch: async () => responseOf(row),
      })
      const request = {
        model: provider.languageModel('model'),
        prompt: 'Hello',
        maxRetries: 0,
        onError() {},
        onWarning() {},
      }
      let error: unknown
      for await (const part of streamText(request).stream) if (part.type === 'error') error ??= part.error
      found.push([kindOf(error), ...row.slice(1)].join(' '))
    }
    assert.deepEqual(
      found,
      rows.map(row => row.join(' ')),
    )
  })

test('a request above the tokens per minute shrinks the window', async () => {
  await using chat = await refusingChat('azure')
  await chat.say(`First ${'word '.repeat(200)}`)
  chat.next.push(status(429, {}, 'Request too large for gpt-4o on tokens per min (TPM)'))
  assert.deepEqual(
    (await chat.say('Second')).map(request => request.includes('First')),
    [true, false],
  )
})

test("the user gets a guardrail's notice, and the next message is answered without the refused one", async () => {
  const choices = [{ delta: { content: 'I cannot answer this.' }, finish_reason: 'content_filter' }]
  const notice: Answer = response =>
    response.end(eventsOf({ choices, usage: { prompt_tokens: 0, completion_tokens: 0 } }))
  await using chat = await refusingChat('azure')
  chat.next.push(notice, notice)
  await chat.say('You idiots')
  assert.doesNotMatch((await chat.say('Sorry')).at(-1)!, /idiots|cannot answer/)
  assert.equal(
    textOfMessages(await chatMessages(chat.actor)),
    'You idiots | I cannot answer this. | Sorry | Gladly.',
  )
})

for (const [count, photos] of [
  [1, [true, true]],
  [2, [true, true, false]],
] as const)
  test(`after ${count} slow downloads, the requests have the photo: ${photos}`, async () => {
    await using chat = await refusingChat('azure')
    const photo = { type: 'file', mediaType: 'image/png', url: 'data:image/png;base64,AAAAAAAA' } as const
    await chat.actor.ask(
      { type: 'MESSAGE', message: { id: 'm', role: 'user', parts: [photo] } },
      { until: 'idle' },
    )
    chat.next.push(...Array(count).fill(status(400, {}, 'Timeout while downloading the photo')))
    await chat.actor.send({ type: 'MESSAGE', message: 'Well?' })
    await chat.runtime.advance('1m')
    await chat.actor.waitFor('idle')
    assert.deepEqual(
      chat.requests.slice(1).map(request => request.includes('png')),
      photos,
    )
  })
