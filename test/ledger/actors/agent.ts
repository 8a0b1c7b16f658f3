/** An agent whose prompt is the name of a node. It pays by a tool, and answers with its receipts as JSON. */
import { tool } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { emit, setup } from 'xstate'
import { z } from 'zod'
import { defineAgent, modelActivity, toolScope } from '#machines/agent/index.ts'
import { type AnyDefinition, defineMachine } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'

type Generate = MockLanguageModelV4['doGenerate']
type Generated = Awaited<ReturnType<Generate>>

export function generated(part: Generated['content'][number]): Generated {
  return {
    content: [part],
    finishReason: { unified: part.type === 'text' ? 'stop' : 'tool-calls', raw: undefined },
    usage: {
      inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
      outputTokens: { total: 1, text: 1, reasoning: 0 },
    },
    warnings: [],
  }
}

export function payingAgent(outside: Outside): AnyDefinition {
  const doGenerate: Generate = async ({ prompt, abortSignal }) => {
    const name: string = Object(prompt[0]?.content[0]).text
    const step = `${name}.tool`
    // The provider gives every call the same id.
    if (prompt.length === 1)
      return generated({
        type: 'tool-call',
        toolCallId: 'call',
        toolName: 'pay',
        input: JSON.stringify({ step }),
      })
    // The model has the faults of the gateway, so that an agent can fail after it has paid.
    await outside.call(`${name}.model`, `${name}.model`, { signal: abortSignal! })
    const { type, value } = Object(prompt.at(-1)?.content[0]).output
    return generated({ type: 'text', text: JSON.stringify(type === 'text' ? { [step]: value } : {}) })
  }
  const pay = tool({
    inputSchema: z.object({ step: z.string() }),
    execute: ({ step }, { toolCallId, abortSignal }) =>
      outside.call(step, toolCallId, { signal: abortSignal! }),
  })
  return defineAgent({
    type: 'clerk',
    model: new MockLanguageModelV4({ doGenerate }),
    tools: { pay },
    maxRetries: 0,
  })
}

/** Calls a tool that must not be repeated and whose first run waits for the plan, and answers with what it is told. */
export function refundingAgent({ unkeyedRefunds }: Outside): AnyDefinition {
  const refund = tool({
    inputSchema: z.object({}),
    replay: 'never',
    execute(_, options) {
      const { key } = toolScope(options).actor
      const isRepeated = unkeyedRefunds.some(run => run.key === key)
      return new Promise<string>(respond => {
        unkeyedRefunds.push({ key, respond })
        if (isRepeated) respond('refunded again')
      })
    },
  })
  const model = new MockLanguageModelV4({
    doGenerate: async ({ prompt }) =>
      prompt.length === 1
        ? generated({ type: 'tool-call', toolCallId: 'refund', toolName: 'refund', input: '{}' })
        : generated({ type: 'text', text: JSON.stringify(prompt.at(-1)) }),
  })
  return defineAgent({ type: 'refunder', version: '1', model, tools: { refund } })
}

/** Pays two equal vouchers, and asks again for each whose reply is lost. The first reply under each key is lost. */
export function voucherAgent({ voucherKeys }: Outside): AnyDefinition {
  const voucher = tool({
    inputSchema: z.object({}),
    execute(_, options) {
      const { key } = toolScope(options).actor
      const keys = voucherKeys.get(key) ?? new Set()
      if (keys.has(options.toolCallId)) return 'paid'
      voucherKeys.set(key, keys.add(options.toolCallId))
      throw new Error('socket hang up')
    },
  })
  const model = new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      const paid = JSON.stringify(prompt).match(/"paid"/g)?.length ?? 0
      if (paid >= 2) return generated({ type: 'text', text: 'done' })
      return generated({ type: 'tool-call', toolCallId: 'voucher', toolName: 'voucher', input: '{}' })
    },
  })
  const toolApproval = { voucher: 'user-approval' } as const
  return defineAgent({ type: 'rewarder', version: '1', model, tools: { voucher }, toolApproval })
}

/**
 * A conversation that asks for a refund after its first message. The refund needs an approval. A filter refuses the
 * word POISON, and any other answer names the staff's replies that the model has got.
 */
export function helpdeskAgent(outside: Outside): AnyDefinition {
  const refund = tool({
    inputSchema: z.object({}),
    execute: (_, options) =>
      outside.call(`${toolScope(options).actor.key}.tool`, options.toolCallId, {
        signal: options.abortSignal!,
      }),
  })
  const model = new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      if (prompt.length === 1)
        return generated({ type: 'tool-call', toolCallId: 'refund', toolName: 'refund', input: '{}' })
      const sent = JSON.stringify(prompt)
      const answer = generated({ type: 'text', text: `I know: ${sent.match(/\w*[rR]eply(?= of)/g)}` })
      const filtered = { content: [], finishReason: { unified: 'content-filter' as const, raw: undefined } }
      return sent.includes('POISON') ? { ...answer, ...filtered } : answer
    },
  })
  const toolApproval = { refund: 'user-approval' } as const
  return defineAgent({
    type: 'helpdesk',
    version: '1',
    model,
    stream: false,
    tools: { refund },
    toolApproval,
  })
}

const echoModel = () =>
  new MockLanguageModelV4({
    doGenerate: async ({ prompt }) => generated({ type: 'text', text: Object(prompt[0]?.content[0]).text }),
  })

/** Answers with its prompt, and emits that. */
export function echoAgent(): AnyDefinition {
  return defineAgent({ type: 'echo', version: '1', model: echoModel(), emitAnswers: true })
}

/** The same as a machine. */
export function echoMachine(): AnyDefinition {
  const machine = setup({
    types: { input: {} as { prompt: string }, context: {} as { prompt: string } },
    actors: { think: modelActivity({ model: echoModel() }) },
  }).createMachine({
    id: 'thinker',
    context: ({ input }) => input,
    initial: 'thinking',
    states: {
      thinking: {
        invoke: {
          src: 'think',
          input: ({ context }) => ({ messages: [{ role: 'user', content: context.prompt }] }),
          onDone: {
            target: 'answered',
            actions: emit(({ event }) => ({ type: 'answered', ...event.output })),
          },
        },
      },
      answered: { type: 'final' },
    },
  })
  return defineMachine({ machine, version: '1' })
}
