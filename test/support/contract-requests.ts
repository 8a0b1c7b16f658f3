/**
 * A runtime in which a secret is in every place that holds a user's value, and an HTTP request to it for each verb of the contract.
 */

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { inspect } from 'node:util'
import { pino } from 'pino'
import { assign, emit, raise, setup } from 'xstate'
import { encode } from '#actors/codec/codec.ts'
import { type VerbName, verbNames, verbOf } from '#actors/contract/contract.ts'
import { attemptToken } from '#actors/model/attempt-token.ts'
import { causeOf } from '#actors/model/problem.ts'
import { MSGPACK } from '#runtime/api/http/paths.ts'
import { writeRequest } from '#runtime/api/http/write-request.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import {
  activity,
  createRuntime,
  defineClass,
  defineMachine,
  defineStore,
  type RuntimeOptions,
} from '#runtime/index.ts'
import { sendUnawaited } from './engine-fixture.ts'
import { temporaryDirectory } from './journal-files.ts'
import { NEVER_MS, testLimits } from './timeouts.ts'
import { until } from './until.ts'

/** Letters alone, since the pattern of a problem has no numbers. */
export const SECRET = 'opensesame'

class Wallet {
  card: string
  constructor(card: string) {
    this.card = card
  }
}
defineClass('Wallet', {
  is: value => value instanceof Wallet,
  encode: ({ card }: Wallet) => ({ card }),
  decode: ({ card }) => new Wallet(card),
})

const card = SECRET
export const planted = () => ({
  card,
  deep: [{ byName: new Map([['card', card]]), set: new Set([{ card }]) }],
  wallet: new Wallet(card),
  body: JSON.stringify({ card }),
  form: `amount=3&card=${card}`,
  printed: inspect({ amount: 3, card }),
})
export const declined = () =>
  Object.assign(
    new Error(`declined: ${JSON.stringify({ amount: 3, body: JSON.stringify({ card }) })}`, {
      cause: Object.assign(new Error(`refused ${JSON.stringify([JSON.stringify({ card })])}`), { card }),
    }),
    { details: planted() },
  )

export const payment = defineMachine({
  version: '1',
  machine: setup({
    types: { context: {} as { card: string; all: unknown }, events: {} as { type: string; card?: string } },
    actors: {
      check: activity(async (_: { input: unknown }) => planted()),
      charge: activity(async (_: { input: unknown }) => Promise.reject(declined()), {
        retry: { attempts: 99, initialMs: NEVER_MS, maxMs: NEVER_MS },
      }),
      book: activity(async (_: { input: unknown }) => 'booked', { queue: 'bank' }),
    },
  }).createMachine({
    id: 'payment',
    context: { card, all: undefined },
    initial: 'checking',
    output: planted,
    on: {
      NOTE: {
        actions: [
          emit(() => ({ type: 'NOTED', ...planted() })),
          raise({ type: 'LATER', card }, { delay: NEVER_MS }),
        ],
      },
      BREAK: {
        actions: assign(() => {
          throw declined()
        }),
      },
      END: '.ended',
    },
    states: {
      checking: {
        invoke: {
          src: 'check',
          input: planted,
          onDone: { target: 'card', actions: assign({ all: ({ event }) => event.output }) },
        },
      },
      card: {
        initial: 'charging',
        states: {
          charging: {
            invoke: [
              { src: 'charge', input: planted },
              { src: 'book', input: planted },
            ],
          },
        },
      },
      ended: { type: 'final' },
    },
  }),
  selectors: { all: ({ context }) => context, card: ({ context }) => context.card },
  attributes: ({ context }) => ({ card: context.card, shop: 'north' }),
})

export const note = defineStore({
  type: 'note',
  version: '1',
  store: { context: { edits: 0 }, on: { EDIT: ({ edits }) => ({ edits: edits + 1 }) } },
})

export async function plantedRuntime(t: TestContext, options: Partial<RuntimeOptions> = {}) {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({
    authorize: () => true,
    actors: [payment, note],
    path,
    logger: pino({ level: 'silent' }),
    limits: testLimits,
    queues: 'elsewhere',
    metrics: true,
    ...options,
  })
  t.after(() => runtime.stop().finally(remove))
  /** Starts a payment that retries, has published an event, and has a dead letter. */
  const plant = async (key: string) => {
    const actor = runtime.actor(payment, key)
    const retrying = await runtime.count(payment, { retrying: true })
    await actor.start(planted() as never)
    await until(async () => (await runtime.count(payment, { retrying: true })) > retrying || undefined)
    await actor.send({ type: 'NOTE', card } as never)
    await sendUnawaited(runtime as EmbeddedRuntime, actor.id, { type: 'BREAK', card })
    for await (const letter of runtime.deadLetters.list())
      if (letter.address === `payment/${key}`) return letter.id
    return assert.fail('there is no dead letter')
  }
  return { runtime, path, plant }
}

export const servedVerbs = verbNames.filter(name => verbOf(name).http.open === undefined)

/** An input of the verb for the actor `payment/KEY`. It fails for a required field that it does not know. */
export function sampleInput(name: VerbName, key: string, letter: string): Record<string, unknown> {
  const address = `payment/${key}`
  const token = attemptToken({ actor: address, incarnation: 1, id: 'x', epoch: 1, task: 0, attempt: 1 })
  const samples: Record<string, unknown> = {
    addresses: [address],
    name: 'orders',
    texts: ['ann'],
    groupBy: 'state',
    ...{ call: 'charge', as: 'sameKey' },
    ...{ address, token, id: letter, type: 'payment', key: `${key}-copy`, queue: 'bank', selector: 'all' },
    ...{ event: { type: 'NOTE', card }, reason: 'a test', toSeq: 2, reports: [{ token, type: 'beat' }] },
  }
  const { input, stream } = verbOf(name)
  const required = input.required.map(field => [
    field,
    samples[field] ?? assert.fail(`'${name}' needs a sample of '${field}'`),
  ])
  return {
    ...Object.fromEntries(required),
    ...(name === 'start' && { input: planted() }),
    ...('rerun' in input.properties && { rerun: true }),
    ...(name === 'problemMembers' && { id: causeOf('deadLetter', address, 'NOTE', new Error()).id }),
    ...((name === 'poll' || name === 'pause') && { timeoutMs: 0 }),
    ...(stream !== undefined && { after: name === 'eventLog' ? '0.0' : 0 }),
  }
}

export function requestFor(
  name: VerbName,
  input: Record<string, unknown>,
  headers = {},
  isPacked = false,
): Request {
  const { method, target, body } = writeRequest(name, input)
  const type = isPacked ? MSGPACK : 'application/json'
  return new Request(`http://localhost${isPacked ? target : target.replace('=msgpack', '=json')}`, {
    method,
    headers: { accept: type, 'content-type': type, ...headers },
    body: body === undefined ? undefined : isPacked ? encode(body) : JSON.stringify(body),
  })
}
