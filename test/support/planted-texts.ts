/** Stores a different email address in each kind of place, and says where a search must find it. */
import assert from 'node:assert/strict'
import { createMachine, setup } from 'xstate'
import {
  type AnyDefinition,
  activity,
  type Client,
  defineClass,
  defineMachine,
  defineStore,
  defineWorkflow,
  type Mentions,
} from '#runtime/index.ts'
import { until, untilCostly } from './until.ts'

export const emailOf = (name: string) => `at-${name}-x@example.com`
/** An event with these fields lets an actor compute an address that no event has. */
const partsOf = (name: string) => ({ user: `at-${name}-x`, host: 'example.com' })

class PlantedEmail {
  readonly #text: string
  constructor(text: string) {
    this.#text = text
  }
  text() {
    return this.#text
  }
}
defineClass('PlantedEmail', {
  is: value => value instanceof PlantedEmail,
  encode: (email: PlantedEmail) => email.text(),
  decode: (text: string) => new PlantedEmail(text),
})

type Context = { readonly list: readonly unknown[]; readonly value?: unknown }
type Parts = { readonly user: string; readonly host: string }
const store = {
  context: { list: [] } as Context,
  on: {
    PUT: (context: Context, { value }: { value: unknown }) => ({ ...context, value }),
    NOTHING: (context: Context) => context,
    JOIN: (context: Context, { user, host }: Parts) => ({ ...context, value: `${user}@${host}` }),
    ADD: (context: Context, { value }: { value: unknown }) => ({
      ...context,
      list: [...context.list, value],
    }),
    FAIL: (_: Context, { value }: { value: unknown }): Context => {
      throw new Error(`no account for ${value}`)
    },
    TELL: (context: Context, { user, host }: Parts, { emit }: { emit: { told(event: object): void } }) => {
      emit.told({ to: `${user}@${host}` })
      return context
    },
  },
}
const common = { version: '1', create: () => undefined, store: store as never }
export const box: AnyDefinition = defineStore({ ...common, type: 'box' })
const short: AnyDefinition = defineStore({ ...common, type: 'short', keep: { entries: 2 } })
/** Its definition is removed before the search. */
export const removed: AnyDefinition = defineStore({ ...common, type: 'removed' })

const lookUp = activity(async () => ({ mail: emailOf('child') }))
const kid = setup({ actors: { lookUp } }).createMachine({
  id: 'kid',
  initial: 'looking',
  states: { looking: { invoke: { src: 'lookUp', onDone: 'found' } }, found: {} },
})
const parent = defineMachine({
  version: '1',
  machine: setup({ actors: { kid } }).createMachine({ id: 'parent', invoke: { id: 'kid', src: 'kid' } }),
})
const hang = activity(({ signal }) => new Promise(resolve => signal.addEventListener('abort', resolve)), {
  attemptMs: '1h',
})
const busy = defineMachine({
  version: '1',
  defer: ['NOTE'],
  machine: createMachine({
    id: 'busy',
    initial: 'working',
    states: { working: { invoke: { src: 'hang', onDone: 'idle' } }, idle: { on: { NOTE: 'working' } } },
  }).provide({ actors: { hang } }),
})
const mail = activity(async (_: { input: { to: string } }) => true)
const flow = defineWorkflow({
  type: 'flow',
  version: '1',
  actors: { mail },
  *run({ mail }, { user, host }: Partial<Parts> & { readonly value?: unknown }) {
    if (user !== undefined) yield* mail({ to: `${user}@${host}` })
  },
})

export const plantedActors: AnyDefinition[] = [box, short, parent, busy, flow]
export const plantedOptions = { redact: ['email', 'address'], limits: { retentionSweepMs: 200 } }

/** For each address: the actor that stores it, and one place and field in which it does. */
export const PLANTED = {
  'removed-type': ['removed/r', 'state context.value'],
  input: ['flow/input', 'state input.value'],
  'earlier-event': ['box/earlier-event', 'history command.event.value'],
  'upper-case': ['box/upper-case', 'state context.value'],
  'in-a-sentence': ['box/in-a-sentence', 'state context.value'],
  'in-a-url': ['box/in-a-url', 'state context.value'],
  key: ['box/at-key-x%40example%2Ecom', 'state key'],
  'redacted-field': ['box/redacted-field', 'state context.value.email'],
  'large-event': ['box/large-event', 'history command.event.value.to'],
  class: ['box/class', 'state context.value'],
  'map-key': ['box/map-key', 'state context.value[][]'],
  'object-key': ['box/object-key', 'state context.value.*'],
  buffer: ['box/buffer', 'state context.value'],
  'computed-state': ['box/computed-state', 'state context.value'],
  published: ['box/published', 'published event.to'],
  'kept-input': ['flow/kept-input', 'history calls[].input.to'],
  child: ['parent/child', 'history command.outcome.output.mail'],
  fork: ['box/fork-copy', 'history command.order.point.context.value'],
  'pruned-history': ['short/pruned', 'snapshot context.value'],
  'old-command-id': ['short/pruned', 'commandId commandId'],
  'large-state': ['box/large-state', 'state context.value'],
  deferred: ['busy/deferred', 'state earlyEvents[].event.value'],
  delayed: ['box/delayed', 'state timers[].event.value'],
  'dead-letter': ['box/dead-letter', 'deadLetter error.message'],
  'command-id': ['box/command-id', 'history command.commandId'],
  reason: ['box/reason', 'audit reason'],
  schedule: ['perdure:schedule/weekly', undefined],
  'file-name': ['box/file-name', 'state context.value[]'],
} as const satisfies Record<string, readonly [string, string | undefined]>

/** The contents of blobs are not searched, so this address must not be found. */
export const IN_A_BLOB = emailOf('blob')
export const plantedTexts = [...Object.keys(PLANTED).map(emailOf), IN_A_BLOB]

type Loose = { send(event: object, options?: object): Promise<unknown> } & ReturnType<Client['actor']>
export const handleOf = (client: Client, definition: AnyDefinition, key: string) =>
  client.actor(definition as never, key) as Loose

/** Plants all addresses but that of the removed type. */
export async function plant(client: Client): Promise<void> {
  const boxOf = (key: string) => handleOf(client, box, key)
  const put = (name: string, toValue: (email: string) => unknown) =>
    boxOf(name).send({ type: 'PUT', value: toValue(emailOf(name)) })
  const emptied = (name: string) => put(name, () => 'nobody')
  const later = async (name: string, type: string, delayMs: number) => {
    await emptied(name)
    await boxOf(name).send({ type, value: emailOf(name) }, { delayMs })
  }
  const busyActor = handleOf(client, busy, 'deferred')
  await Promise.all([
    client.actor(flow, 'input').start({ value: emailOf('input') }),
    put('earlier-event', String).then(() => emptied('earlier-event')),
    put('upper-case', email => email.toUpperCase()),
    put('in-a-sentence', email => `Hello,\n${email} wrote`),
    put('in-a-url', email => `https://shop.example/u?mail=${encodeURIComponent(email)}`),
    boxOf(emailOf('key')).send({ type: 'NOTHING' }),
    put('redacted-field', email => ({ email })),
    put('large-event', to => ({ to, padding: 'x'.repeat(9_000) })),
    put('class', email => new PlantedEmail(email)),
    put('map-key', email => new Map([[email, 1]])),
    put('object-key', email => ({ [email]: 1 })),
    put('buffer', email => Buffer.from(`From: ${email}`)),
    boxOf('computed-state').send({ type: 'JOIN', ...partsOf('computed-state') }),
    boxOf('published').send({ type: 'TELL', ...partsOf('published') }),
    client.actor(flow, 'kept-input').start(partsOf('kept-input')),
    client.actor(parent, 'child').start(),
    put('fork', String).then(() => boxOf('fork').fork('fork-copy')),
    plantPruned(handleOf(client, short, 'pruned')),
    plantLarge(boxOf('large-state')),
    client
      .actor(busy, 'deferred')
      .start()
      .then(() => busyActor.send({ type: 'NOTE', value: emailOf('deferred') })),
    later('delayed', 'PUT', 86_400_000),
    later('dead-letter', 'FAIL', 1),
    boxOf('command-id').send({ type: 'NOTHING' }, { id: `signup:${emailOf('command-id')}` }),
    emptied('reason').then(() => boxOf('reason').quarantine(`complaint of ${emailOf('reason')}`)),
    client.schedule('weekly', {
      cron: '0 3 1 1 *',
      start: flow,
      missed: 'last',
      input: { value: emailOf('schedule') },
    }),
    put('file-name', email => new File(['a scan'], `${email}.pdf`)),
    put('blob', email => new Blob([email])),
  ])
  await until(async () => (await client.deadLetters.list()[Symbol.asyncIterator]().next()).value)
  await until(async () => (await client.mentions([emailOf('child')])).actors[0])
}

/** Leaves one address only in the base of a pruned history, and another only in the index of old command ids. */
async function plantPruned(actor: Loose): Promise<void> {
  await actor.send({ type: 'PUT', value: emailOf('pruned-history') }, { id: emailOf('old-command-id') })
  await untilCostly(async () => {
    await Promise.all(Array.from({ length: 100 }, () => actor.send({ type: 'NOTHING' })))
    for await (const { seq } of actor.history()) return seq > 2 || undefined
  })
  await actor.send({ type: 'PUT', value: 'nobody' })
}

async function plantLarge(actor: Loose): Promise<void> {
  const lines = Array.from({ length: 30 }, (_, line) => String(line).padEnd(15_000, 'y'))
  await Promise.all(lines.map(value => actor.send({ type: 'ADD', value })))
  await actor.send({ type: 'JOIN', ...partsOf('large-state') })
  await actor.send({ type: 'NOTHING' })
}

export function assertAllFound({ actors }: Mentions): void {
  for (const [name, [id, location]] of Object.entries(PLANTED)) {
    const hits =
      actors.find(actor => actor.id === id)?.hits.filter(({ text }) => text === emailOf(name)) ?? []
    const found = hits.map(({ place, field }) => `${place} ${field}`)
    assert.ok(
      found.includes(location ?? found[0]!),
      `${name} is not in ${location} of ${id}, but in [${found}]`,
    )
  }
  const texts = actors.flatMap(({ hits }) => hits.map(({ text }) => text))
  assert.ok(!texts.includes(IN_A_BLOB))
  // Only a fork has the address of another actor.
  const owners = new Set<string>([...Object.values(PLANTED).map(([id]) => id), 'box/fork'])
  assert.deepEqual(
    actors.filter(({ id }) => !owners.has(id)),
    [],
  )
}

/** Erases every other actor, and returns the addresses that the search must still find. */
export async function eraseHalf(client: Client): Promise<string[]> {
  const erased = new Set<string>(Object.values(PLANTED).flatMap(([id], index) => (index % 2 === 1 ? id : [])))
  await Promise.all(
    [...erased, 'box/fork'].map(id => {
      const [type, key] = id.split('/') as [string, string]
      const definition = plantedActors.find(one => one.type === type)!
      return handleOf(client, definition, decodeURIComponent(key)).erase({ wait: true })
    }),
  )
  return Object.entries(PLANTED).flatMap(([name, [id]]) => (erased.has(id) ? [] : emailOf(name)))
}

export function textsIn({ actors, otherHits }: Mentions): string[] {
  return [...new Set([...actors.flatMap(({ hits }) => hits), ...otherHits].map(({ text }) => text))].sort()
}
