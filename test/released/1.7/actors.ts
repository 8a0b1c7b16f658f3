/** A program written against 1.7. Where it has NATS, the readings of its meter come from a source. */
import { jetstream } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { APICallError, tool } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { emit, setup } from 'xstate'
import { z } from 'zod'
import { defineAgent } from '#machines/agent/index.ts'
import { streamSource } from '#runtime/addons/source/index.ts'
import { type Client, defineMachine, defineStore } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

/** The ids must outlast the age of the archive. */
const REMEMBER_IDS_MS = 36_500 * 86_400_000
export const KEPT_ENTRIES = 32
export const STORED_READINGS = 60

export const world = { request: (_prompt: string) => {}, refund: (_order: string) => {} }

type Total = { total: number }

const meterWith = (READ: (context: Total) => Total) =>
  defineStore({
    type: 'meter',
    version: '1',
    create: () => undefined,
    keep: { entries: KEPT_ENTRIES },
    rememberIdsMs: REMEMBER_IDS_MS,
    store: { context: { total: 0 }, on: { READ } },
  })

export const meter = meterWith(({ total }) => ({ total: total + 1 }))
/** After this edit, no replay can rebuild the old states, so only a stored snapshot can be the base of the history. */
export const editedMeter = meterWith(({ total }) => ({ total: total + 1_000 }))

const createSource = (servers: string, definition: typeof meter) =>
  streamSource({
    name: 'readings',
    servers,
    stream: 'READINGS',
    from: 'start',
    route: (message, to) =>
      void to.actor(definition, 'm').send({ type: 'READ' }, { id: message.json<string>() }),
  })

/** Sends a reading through the stream, or directly where there is no NATS. */
export async function sendReading(
  client: Client,
  { servers }: Host,
  number: number,
  definition = meter,
): Promise<void> {
  const id = `reading-${number}`
  if (servers === undefined) return void (await client.actor(definition, 'm').send({ type: 'READ' }, { id }))
  const nats = await connect({ servers })
  await jetstream(nats).publish('readings', JSON.stringify(id))
  await nats.close()
}

const machine = setup({
  types: {
    context: {} as { email: string },
    input: {} as string,
    events: {} as { type: 'CLOSE' },
    emitted: {} as { type: 'closed' },
  },
}).createMachine({
  id: 'ticket',
  context: ({ input }) => ({ email: input }),
  initial: 'open',
  states: {
    open: { on: { CLOSE: 'closed' } },
    closed: { type: 'final', entry: emit({ type: 'closed' }) },
  },
})

export const ticketWithoutIndex = defineMachine({ machine, version: '1' })
export const ticket = defineMachine({
  machine,
  version: '1',
  attributes: ({ context }) => ({ email: context.email }),
})

function respondTo(lastMessage: string) {
  const order = /Refund (o-\d)/.exec(lastMessage)?.[1]
  if (order !== undefined)
    return {
      type: 'tool-call',
      toolCallId: order,
      toolName: 'refund',
      input: JSON.stringify({ order }),
    } as const
  return { type: 'text', text: lastMessage.includes('Swear') ? 'POISON' : 'Gladly.' } as const
}

/** Its provider has a filter, which refuses every request with the word POISON. */
const model = new MockLanguageModelV4({
  async doGenerate({ prompt }) {
    const request = JSON.stringify(prompt)
    world.request(request)
    if (request.includes('POISON'))
      throw new APICallError({
        message: 'The prompt has triggered the content management policy',
        url: 'http://127.0.0.1/chat',
        requestBodyValues: {},
        statusCode: 400,
      })
    const part = respondTo(JSON.stringify(prompt.at(-1)?.content))
    return {
      content: [part],
      finishReason: { unified: part.type === 'text' ? 'stop' : 'tool-calls', raw: undefined },
      usage: {
        inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: 1, text: 1, reasoning: 0 },
      },
      warnings: [],
    }
  },
})

const refund = tool({
  inputSchema: z.object({ order: z.string() }),
  execute: ({ order }) => {
    world.refund(order)
    return 'paid'
  },
})

export const support = defineAgent({
  type: 'support',
  version: '1',
  model,
  stream: false,
  tools: { refund },
  toolApproval: { refund: 'user-approval' },
  attributes: ({ waiting }) => ({ needsDecision: waiting.length > 0 }),
})

/** Approves the call that the chat waits for, and waits for the end of the answer. */
export async function approve(client: Client, key: string): Promise<void> {
  const chat = client.actor(support, key)
  const { toolCallId } = (await chat.getSnapshot())!.context.waiting[0]!
  await chat.ask({ type: 'TOOL_APPROVAL', toolCallId, approved: true }, { until: 'idle' })
}

export const optionsOf = (host: Host, deployedMeter = meter) => ({
  actors: [deployedMeter, ticket, support],
  sources: host.servers ? [createSource(host.servers, deployedMeter)] : [],
  ...hostOptions(host),
})
