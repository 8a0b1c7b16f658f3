/**
 * A program for any build of Perdure. A rollback takes the program back too, so on the release it lacks its newest
 * edits: the attributes of tickets and chats, and a handler of the meters.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { tool } from 'ai'
import type * as XState from 'xstate'
import { z } from 'zod'
import { modelAt } from '#examples/agents/model-server.ts'
import type * as Agents from '#machines/agent/index.ts'
import type * as Nats from '#runtime/addons/source/index.ts'
import type * as Perdure from '#runtime/index.ts'
import type { Build } from './build.ts'

export const KEPT_ENTRIES = 32

export interface Reading {
  readonly meter: string
  /** Each meter's readings are numbered from 0. */
  readonly number: number
}

export interface Surroundings {
  readonly build: Build
  readonly servers: string
  readonly modelUrl: string
}

/** `wrong` gets each reading that is repeated, or follows a lost one. */
type Meter = { count: number; wrong: number[] }

/** @param cause makes an effect in the outside world */
export async function defineProgram(
  { build: { dist, isNew }, servers, modelUrl }: Surroundings,
  cause: (effect: string, key: string) => Promise<void>,
) {
  const urlOf = (entry: string) => pathToFileURL(join(dist, 'bundle', entry)).href
  const perdure = (await import(urlOf('index.js'))) as typeof Perdure
  const { defineAgent } = (await import(urlOf('agents.js'))) as typeof Agents
  const { streamSource } = (await import(urlOf('nats.js'))) as typeof Nats
  // Each build takes only machines of its own copy of XState.
  const xstate = createRequire(urlOf('index.js'))('xstate') as typeof XState

  const meter = defineMeter(perdure, isNew)
  const source = streamSource({
    name: 'readings',
    servers,
    stream: 'READINGS',
    from: 'start',
    route(message, to) {
      const { meter: key, number } = message.json<Reading>()
      to.actor(meter, key).send({ type: 'READ', number }, { id: `reading-${number}` })
    },
  })
  const refund = tool({
    inputSchema: z.object({ order: z.string() }),
    execute: ({ order }, { toolCallId }) => cause(`refund ${order}`, toolCallId).then(() => 'paid'),
  })
  const support = defineAgent({
    type: 'support',
    version: '1',
    model: modelAt(modelUrl),
    tools: { refund },
    ...(isNew && {
      attributes: ({ messages }: Agents.AgentOutline) => ({ newestRole: messages.at(-1)?.role }),
    }),
  })
  const mail = perdure.activity(({ actor, idempotencyKey }: Perdure.ActivityArguments<void>) =>
    cause(`mail ${actor.key}`, idempotencyKey),
  )
  const machine = xstate
    .setup({
      types: {
        context: {} as { email: string },
        input: {} as string,
        events: {} as { type: 'CLOSE' },
        emitted: {} as { type: 'closed' },
      },
      actors: { mail },
    })
    .createMachine({
      id: 'ticket',
      context: ({ input }) => ({ email: input }),
      initial: 'open',
      states: {
        open: { on: { CLOSE: 'mailing' } },
        mailing: { invoke: { src: 'mail', onDone: 'closed' } },
        closed: { type: 'final', entry: xstate.emit({ type: 'closed' }) },
      },
    })
  const attributes = ({ context }: { context: { email: string } }) => ({ email: context.email })
  const ticket = perdure.defineMachine({ machine, version: '1', ...(isNew && { attributes }) })
  return { createRuntime: perdure.createRuntime, source, meter, ticket, support }
}

function defineMeter({ defineStore }: typeof Perdure, isNew: boolean) {
  const READ = ({ count, wrong }: Meter, { number }: { number: number }): Meter => ({
    count: count + 1,
    wrong: number === count ? wrong : [...wrong, number],
  })
  const CLEAR = (meter: Meter): Meter => ({ ...meter, wrong: [] })
  return defineStore({
    type: 'meter',
    version: '1',
    create: () => undefined,
    keep: { entries: KEPT_ENTRIES },
    store: {
      context: { count: 0, wrong: [] } as Meter,
      on: (isNew ? { READ, CLEAR } : { READ }) as { READ: typeof READ },
    },
  })
}
