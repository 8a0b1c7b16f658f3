/** The day on which a waiting subscription is charged after a deploy, and what its upgrade says about that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { noteText } from '#actors/model/upgrade-note.ts'
import { openJournal } from '#journal/index.ts'
import { Bindings, checkDefinitions, verifyJournal } from '#runtime/core/engine/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { unpack } from '#test/released/archives.ts'
import {
  DAY,
  forDays,
  type Plan,
  recordedUpgrades,
  renewingOn,
  subscriptionWith,
  untilDate,
  type Wait,
} from '#test/support/renewals.ts'

interface Case {
  readonly from: Wait
  readonly to: Wait
  readonly chargedOn: number
  /** The one note of the upgrade. Without it, the upgrade must have none. */
  readonly note?: RegExp
  readonly input?: Partial<Plan>
  /** What an event sets before the deploy. */
  readonly changed?: (plan: Plan) => Partial<Plan>
  readonly migrate?: (plan: Plan) => Plan
  readonly value?: string
  readonly reschedule?: readonly string[]
  /** Default: 20. */
  readonly deployedOn?: number
  readonly deploy?: 'as an edit' | 'without the old version'
}

const MONTH = 30 * DAY
const DATE: Wait = ['renewal', untilDate]
const DAYS: Wait = ['renewal', forDays]
const periodWith = (name: string, monthDays: number): Wait => [
  name,
  ({ context }) => (context.period === 'year' ? 365 : monthDays) * DAY,
]
const PAID_YEAR = { input: { period: 'year' }, changed: () => ({ period: 'month' }) as const } as const
const KEPT = /keeps its time/
const AT_ONCE = /is due at once/
const RANDOM: Wait = ['renewal', () => MONTH + Math.floor(Math.random() * 1_000_000)]
const unlisted = 'without the old version'

const CASES: Readonly<Record<string, Case>> = {
  'a fixed delay becomes a date': { from: MONTH, to: DATE, chargedOn: 30 },
  'a fixed delay becomes a date under the same name': {
    from: ['renewal', MONTH],
    to: DATE,
    deployedOn: 5,
    chargedOn: 30,
  },
  'a fixed delay of an unlisted version becomes a date': {
    from: MONTH,
    to: DATE,
    deploy: unlisted,
    chargedOn: 30,
  },
  'a fixed delay becomes a computed duration': { from: MONTH, to: DAYS, chargedOn: 30 },
  'a fixed delay becomes shorter': { from: MONTH, to: 14 * DAY, chargedOn: 20, note: AT_ONCE },
  'an edit makes a fixed delay shorter': { from: MONTH, to: 14 * DAY, deploy: 'as an edit', chargedOn: 30 },
  'migrate moves the date': {
    from: DATE,
    to: DATE,
    migrate: renewingOn(60),
    chargedOn: 30,
    note: /reschedule: \['renewal'\].*duration then begins again.*stays due at 2026-01-31T.*would set it to 2026-03-02T/,
  },
  'migrate moves the date and reschedules': {
    from: DATE,
    to: DATE,
    migrate: renewingOn(60),
    reschedule: ['renewal'],
    chargedOn: 60,
  },
  'migrate moves the date of an unlisted version': {
    from: DATE,
    to: DATE,
    migrate: renewingOn(60),
    deploy: unlisted,
    chargedOn: 30,
    note: KEPT,
  },
  'migrate moves the date of a renamed delay': {
    from: DATE,
    to: ['due', untilDate],
    migrate: renewingOn(60),
    chargedOn: 30,
    note: KEPT,
  },
  'migrate moves the date into the past': {
    from: DATE,
    to: DATE,
    migrate: renewingOn(10),
    chargedOn: 30,
    note: /keeps its time.*would fire it at once/,
  },
  'migrate moves the date into the past and reschedules': {
    from: DATE,
    to: DATE,
    migrate: renewingOn(10),
    reschedule: ['renewal'],
    chargedOn: 20,
    note: AT_ONCE,
  },
  'an event and then migrate move the date': {
    from: DATE,
    to: DATE,
    changed: renewingOn(90),
    migrate: renewingOn(60),
    chargedOn: 30,
    note: KEPT,
  },
  'a month becomes shorter after a paid year': {
    ...PAID_YEAR,
    from: periodWith('period', 30),
    to: periodWith('period', 28),
    chargedOn: 365,
    note: KEPT,
  },
  'the delay of a paid year is renamed': {
    ...PAID_YEAR,
    from: periodWith('period', 30),
    to: periodWith('term', 30),
    chargedOn: 365,
  },
  'a computed duration becomes a date': { from: DAYS, to: DATE, chargedOn: 30 },
  'a date becomes a computed duration': { from: DATE, to: DAYS, chargedOn: 30, note: KEPT },
  'migrate shortens a computed duration': {
    from: DAYS,
    to: DAYS,
    migrate: plan => ({ ...plan, days: 14 }),
    chargedOn: 30,
    note: KEPT,
  },
  'an edit corrects the function of a date': {
    from: DATE,
    to: ['renewal', ({ context }) => context.renewsAt + MONTH - Date.now()],
    deploy: 'as an edit',
    chargedOn: 30,
  },
  'migrate enters the state again through an always': {
    from: DATE,
    to: DATE,
    migrate: renewingOn(60),
    value: 'reentering',
    chargedOn: 60,
  },
  'a date is unchanged': { from: DATE, to: DATE, chargedOn: 30 },
  'a random delay is unchanged': { from: RANDOM, to: RANDOM, chargedOn: 30 },
  'migrate moves to another state with an equal delay': {
    from: MONTH,
    to: MONTH,
    value: 'paused',
    chargedOn: 30,
  },
  'a duration is rescheduled': { from: DAYS, to: DAYS, reschedule: ['renewal'], chargedOn: 50 },
  'a fixed delay is rescheduled': { from: MONTH, to: MONTH, reschedule: [`${MONTH}`], chargedOn: 50 },
  'a fixed delay becomes a date that has passed': {
    from: MONTH,
    to: DATE,
    migrate: renewingOn(10),
    chargedOn: 20,
    note: AT_ONCE,
  },
  'a computed delay becomes a shorter fixed one': {
    ...PAID_YEAR,
    from: periodWith('period', 30),
    to: MONTH,
    chargedOn: 365,
    note: /keeps its time.*stays due at 2027-01-01T.*would set it to 2026-02-20T/,
  },
  'a computed delay becomes a shorter fixed one, and is rescheduled': {
    ...PAID_YEAR,
    from: periodWith('period', 30),
    to: MONTH,
    reschedule: [`${MONTH}`],
    chargedOn: 50,
  },
  'a computed delay becomes an equal fixed one': { from: DAYS, to: MONTH, chargedOn: 30 },
  'a computed delay becomes a longer fixed one': { from: DAYS, to: 2 * MONTH, chargedOn: 30, note: KEPT },
  'a duration of an unlisted version is unchanged': { from: DAYS, to: DAYS, deploy: unlisted, chargedOn: 30 },
  'the date function of an unlisted version is corrected': {
    from: DATE,
    to: ['renewal', ({ context }) => context.renewsAt + MONTH - Date.now()],
    deploy: unlisted,
    chargedOn: 30,
    note: KEPT,
  },
  'a renamed delay reads an event that is gone': {
    from: DAYS,
    to: ['term', () => assert.fail('no such event')],
    chargedOn: 30,
  },
}

const logger = { warn() {}, error() {} }

for (const [name, given] of Object.entries(CASES))
  test(`if ${name}, the charge is on day ${given.chargedOn}`, async () => {
    const { from, to, value, reschedule, deploy, migrate = plan => plan } = given
    const old = subscriptionWith(from)
    await using runtime = new VirtualTimeRuntime({ actors: [old], logger, limits: { digestEvery: 1 } })
    const ann = runtime.actor(old, 'ann')
    const plan: Plan = (await ann.start(given.input)).snapshot.context
    if (given.changed) await ann.send({ type: 'CHANGE', fields: given.changed(plan) })
    await runtime.advance((given.deployedOn ?? 20) * DAY)

    const upgrade = {
      version: '2',
      previous: deploy === unlisted ? [] : [old],
      migrate: ({ context }: { context: Plan }) => ({
        context: migrate(context),
        ...(value && { value }),
        ...(reschedule && { reschedule }),
      }),
    }
    const next = subscriptionWith(to, deploy === 'as an edit' ? {} : upgrade)
    await runtime.deploy({ actors: [next] })
    const { notes = [] } = await runtime.actor(next, 'ann').upgrade()
    assert.equal(notes.length, given.note === undefined ? 0 : 1, JSON.stringify(notes))
    if (given.note !== undefined) assert.match(noteText(notes[0]!), given.note)

    await runtime.crash()
    await runtime.advance('400d')
    const { chargedAt } = (await runtime.actor(next, 'ann').getSnapshot())!.context
    assert.equal(Math.floor((chargedAt - plan.startedAt) / DAY), given.chargedOn)
    assert.equal(runtime.calls('charge').length, 1)
    const { bindings, shard } = runtime.engine
    assert.deepEqual(verifyJournal(shard.journal, bindings, limits).differences, [])
  })

for (const [reschedule, message] of [
  [
    ['renewl'],
    /'reschedule' lists 'renewl', but no state has that key under 'after'. The keys are: 'renewal'/,
  ],
  ['renewal', /expected 'reschedule' to be an array of strings, found "renewal"/],
] as const)
  test(`an upgrade with reschedule: ${JSON.stringify(reschedule)} is refused, and changes nothing`, async () => {
    const old = subscriptionWith(DATE)
    const migrate = ({ context }: { context: Plan }) => ({
      context,
      reschedule: reschedule as readonly string[],
    })
    const next = subscriptionWith(DATE, { version: '2', previous: [old], migrate })
    await using runtime = new VirtualTimeRuntime({ actors: [old], logger })
    await runtime.actor(old, 'ann').start(undefined)
    await runtime.deploy({ actors: [next] })
    await assert.rejects(runtime.actor(next, 'ann').upgrade(), { code: 'StepFailed', message })
    assert.equal((await runtime.actor(next, 'ann').getSnapshot())?.version, '1')
  })

test('a computed timer that a fixed delay has taken over keeps its time in the next upgrade too', async () => {
  const migrate = ({ context }: { context: Plan }) => ({ context })
  const first = subscriptionWith(periodWith('period', 30))
  const second = subscriptionWith(MONTH, { version: '2', previous: [first], migrate })
  const third = subscriptionWith(14 * DAY, { version: '3', previous: [first, second], migrate })
  await using runtime = new VirtualTimeRuntime({ actors: [first], logger })
  await runtime.actor(first, 'ann').start({ period: 'year' })
  for (const next of [second, third]) {
    await runtime.deploy({ actors: [next] })
    const { notes } = await runtime.actor(next, 'ann').upgrade()
    assert.match(notes?.[0]?.message ?? '', KEPT)
  }
  await runtime.advance('364d')
  assert.equal(runtime.calls('charge').length, 0)
  await runtime.advance('1d')
  assert.equal(runtime.calls('charge').length, 1)
})

test('reschedule starts no timer for an actor that has left the state', async () => {
  const old = subscriptionWith(DATE)
  const migrate = ({ context }: { context: Plan }) => ({ context, reschedule: ['renewal'] })
  const next = subscriptionWith(DATE, { version: '2', previous: [old], migrate })
  await using runtime = new VirtualTimeRuntime({ actors: [old], logger })
  await runtime.actor(old, 'ann').start(undefined)
  await runtime.advance('31d')
  await runtime.deploy({ actors: [next] })
  assert.equal((await runtime.actor(next, 'ann').upgrade()).notes, undefined)
  await runtime.advance('400d')
  assert.equal(runtime.calls('charge').length, 1)
})

// Release 1.5 wrote the archive. It upgraded one actor of each type on day 20, and ran until all were charged.
test('upgrades that were recorded in format 11 replay to their old days', t => {
  const journal = openJournal({ path: unpack(t, 'formats/upgrades-format-11.tar.gz'), readOnly: true })
  t.after(() => journal.close())
  const bindings = new Bindings(recordedUpgrades().map(({ next }) => next))
  checkDefinitions(bindings, journal)
  const {
    actors,
    differences,
    replayedDifferently = [],
    notReplayed = [],
  } = verifyJournal(journal, bindings, limits)
  assert.deepEqual([actors, differences, replayedDifferently, notReplayed], [4, [], [], []])
})
