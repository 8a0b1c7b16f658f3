/** What an upgrade says about the delayed events and the inputs that it keeps, and where it says that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createMachine, enqueueActions, raise, setup, spawnChild } from 'xstate'
import { activity, defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import {
  DAY,
  type Plan,
  renewingOn,
  type Subscription,
  subscriptionWith,
  untilDate,
} from '#test/support/renewals.ts'

interface Bill {
  readonly cents: number
  readonly days: number
}

interface Case {
  /** The waiting state, in the old version and in the new one. */
  readonly from: object
  readonly to?: object
  readonly migrated?: Partial<Bill> & { readonly note?: string }
  readonly isUnlisted?: true
  /** The type of an event that a client sends with a delay. */
  readonly sent?: string
  readonly note?: RegExp
}

const failing = activity(() => Promise.reject(new Error('down')), { retry: { attempts: Infinity } })
const cents = ({ context }: { context: Bill }) => context.cents
const days = ({ context }: { context: Bill }) => context.days * DAY
const reminding = (delay: unknown, type = 'REMIND') => ({
  entry: raise({ type }, { delay: delay as number }),
  on: { [type]: 'over' },
})
const hidden = {
  entry: enqueueActions(({ enqueue }) => enqueue.raise({ type: 'REMIND' }, { delay: DAY })),
  on: { REMIND: 'over' },
}
const charging = (input: unknown, src = 'charge') => ({ invoke: { src, input } })
const spawning = { entry: spawnChild('child', { id: 'c', input: cents } as never) }
const EVENT = /^the delayed event 'REMIND' keeps its time and its fields/
const LOST = /^the delayed event 'REMIND' is on its way, but is no longer taken/
const INPUT = /^'(charge|child)' is in progress, and keeps its old input/

const CASES: Readonly<Record<string, Case>> = {
  'a delayed event whose delay migrate changes': {
    from: reminding(days),
    migrated: { days: 9 },
    note: EVENT,
  },
  'a delayed event whose delay the code changes': {
    from: reminding(DAY),
    to: reminding(2 * DAY),
    note: EVENT,
  },
  'a delayed event that does not read the changed field': { from: reminding(days), migrated: { cents: 1 } },
  'a delayed event of enqueueActions after a changed field': {
    from: hidden,
    migrated: { days: 9 },
    note: EVENT,
  },
  'a delayed event of enqueueActions after a new field': { from: hidden, migrated: { note: 'new' } },
  'a renamed delayed event': { from: reminding(DAY), to: reminding(DAY, 'NUDGE'), note: LOST },
  'a delayed event that only another state takes now': {
    from: reminding(DAY, 'REOPEN'),
    to: {},
    note: /'REOPEN' is on its way/,
  },
  "a client's delayed event": { from: { on: { REMIND: 'over' } }, sent: 'REMIND', migrated: { days: 9 } },
  "a client's delayed event that is renamed": {
    from: { on: { REMIND: 'over' } },
    to: {},
    sent: 'REMIND',
    note: LOST,
  },
  'an input that migrate changes': { from: charging(cents), migrated: { cents: 9 }, note: INPUT },
  'an input of an unlisted version that migrate changes': {
    from: charging(cents),
    migrated: { cents: 9 },
    isUnlisted: true,
    note: INPUT,
  },
  'an input of an unlisted version': { from: charging(cents), isUnlisted: true },
  'an input that the code adds': { from: charging(undefined), to: charging(cents), note: INPUT },
  'an input with a time and a random number': {
    from: charging(() => [Date.now(), Math.random()]),
    migrated: { cents: 9 },
  },
  'an input that the new code computes from a converted field': {
    from: charging(cents),
    to: charging((given: { context: Bill }) => cents(given) * 100),
    migrated: { cents: 9 },
  },
  "an invoked child's input that migrate changes": {
    from: charging(cents, 'child'),
    migrated: { cents: 9 },
    note: INPUT,
  },
  "a spawned child's input that migrate changes": { from: spawning, migrated: { cents: 9 }, note: INPUT },
  "a spawned child's input that does not read the changed field": { from: spawning, migrated: { days: 9 } },
  'the reference to a child in the context': {
    from: { entry: assign({ child: ({ spawn }) => spawn('child', { id: 'c' } as never) }) },
  },
  'a new timer whose date has passed': {
    from: {},
    to: { after: { overdue: 'over' } },
    note: /'overdue' .* is due at once/,
  },
}

function billWith(waiting: object, options: object): Subscription {
  const machine = setup({
    actors: { charge: failing, child: createMachine({}) },
    delays: { overdue: () => -DAY },
  }).createMachine({
    id: 'bill',
    context: { cents: 900, days: 3 },
    initial: 'waiting',
    states: { waiting, over: { on: { REOPEN: 'waiting' } } },
  })
  return defineMachine({ version: '1', ...options, machine }) as unknown as Subscription
}

for (const [name, { from, to = from, migrated, isUnlisted, sent, note }] of Object.entries(CASES))
  test(`${name} is ${note === undefined ? 'not ' : ''}named`, async () => {
    const old = billWith(from, {})
    const migrate = ({ context }: { context: Bill }) => ({ context: { ...context, ...migrated } })
    const next = billWith(to, { version: '2', previous: isUnlisted ? [] : [old], migrate })
    await using runtime = await createTestRuntime({ actors: [old], logger: { warn() {}, error() {} } })
    await runtime.actor(old, 'b').start(undefined)
    if (sent !== undefined) await runtime.actor(old, 'b').send({ type: sent }, { delayMs: DAY })
    await runtime.advance('1s')
    await runtime.deploy({ actors: [next] })
    const { notes = [] } = await runtime.actor(next, 'b').upgrade({ timeoutMs: 0 })
    assert.equal(notes.length, note === undefined ? 0 : 1, JSON.stringify(notes))
    if (note !== undefined) assert.match(notes[0]!.message, note)
  })

test('the preview names a kept timer, a batch counts such actors across its pages, and the log warns once', async () => {
  const old = subscriptionWith(['renewal', untilDate])
  const migrate = ({ context }: { context: Plan }) => ({
    context: context.period === 'year' ? renewingOn(365)(context) : context,
  })
  const next = subscriptionWith(['renewal', untilDate], { version: '2', previous: [old], migrate })
  const warnings: string[] = []
  const logger = { warn: (_: object, message: string) => void warnings.push(message), error() {} }
  await using runtime = await createTestRuntime({ actors: [old], logger, skipTime: true })
  const periodOf = (index: number) => (index % 2 === 0 ? 'month' : 'year')
  await Promise.all(
    Array.from({ length: 120 }, (_, index) =>
      runtime.actor(old, `s-${100 + index}`).start({ period: periodOf(index) }),
    ),
  )
  await runtime.deploy({ actors: [next] })
  const reply = await runtime.fetch(new Request('http://localhost/actors/subscription/s-101/upgrade-preview'))
  assert.match(await reply.text(), /keeps its time/)
  assert.deepEqual(warnings, [])

  const batch = await runtime.batch('all', next, { version: '1' }, { upgrade: true })
  assert.deepEqual(await batch.output(), { matched: 120, applied: 120, skipped: 0, failed: 0 })
  const { notes = [] } = (await batch.getSnapshot())!.context
  assert.deepEqual(
    notes.map(({ actors, actor }) => [actors, actor]),
    [[60, 'subscription/s-101']],
  )
  assert.deepEqual(warnings, [`after an upgrade to version 2, ${notes[0]?.message}`])
})
