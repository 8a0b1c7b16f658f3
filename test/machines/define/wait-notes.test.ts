/** The day on which a waiting workflow charges after an upgrade, and what the upgrade says about that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { noteText } from '#actors/model/upgrade-note.ts'
import { Bindings, tryUpgrades } from '#runtime/core/engine/index.ts'
import { type AnyDefinition, activity, defineStore, defineWorkflow, sleep, step } from '#runtime/index.ts'
import { assertReplays, engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'

const DAY = 86_400_000
const START = Date.parse('2026-01-01T00:00:00Z')
const dayOf = (day: number) => new Date(START + day * DAY)

type Wait = (receive: (type: 'CANCEL', options: object) => Iterable<unknown>) => Iterable<unknown>

function leaseWith(wait: Wait, options: object): AnyDefinition {
  return defineWorkflow({
    type: 'lease',
    actors: { charge: activity(async () => {}) },
    ...options,
    *run({ charge, receive }) {
      yield* wait(receive as never) as ReturnType<typeof sleep>
      yield* charge()
    },
  })
}

const days =
  (count: number): Wait =>
  () =>
    sleep(count * DAY)
const until =
  (day: number): Wait =>
  () =>
    sleep(dayOf(day))
const timeout =
  (count: number): Wait =>
  receive =>
    receive('CANCEL', { timeoutMs: count * DAY })
const inTurn = (...waits: Wait[]): Wait =>
  function* (receive) {
    for (const wait of waits) yield* wait(receive)
  }
const reminder: Wait = () => step('remind', async () => {})

const KEPT = /^a 'sleep' keeps its time.* stays due at 2026-01-26.* gives 2026-02-01/
const AGAIN = /^a 'sleep' begins again in full.* was due at 2026-01-31.* now due at 2026-02-20/

/** The old and the new wait, whether there is a `migrate`, the day of the charge, and the note. Day 20 has the upgrade. */
const CASES: Record<string, [Wait, Wait, 'replay' | 'migrate', number, RegExp?]> = {
  'another date': [until(25), until(31), 'replay', 25, KEPT],
  'another duration': [days(25), days(31), 'replay', 25, KEPT],
  'another timeout': [timeout(25), timeout(31), 'replay', 25, /^the timeout of a 'receive' keeps its time/],
  'the same time': [days(25), until(25), 'replay', 25],
  'a duration': [days(30), days(30), 'migrate', 50, AGAIN],
  'a date that counts from now': [
    days(30),
    () => sleep(new Date(Date.now() + 30 * DAY)),
    'migrate',
    50,
    AGAIN,
  ],
  'a duration after a step and a past date': [
    days(30),
    inTurn(reminder, until(3), days(30)),
    'migrate',
    50,
    AGAIN,
  ],
  'a timeout': [timeout(30), timeout(30), 'migrate', 50, /^the timeout of a 'receive' begins again/],
  'a sleep that had ended': [inTurn(days(2), timeout(40)), days(2), 'migrate', 22, /it had ended/],
  'a corrected date': [until(25), until(31), 'migrate', 31],
  'the rest of a duration': [days(30), days(10), 'migrate', 30],
  'a duration that the old run did not have': [timeout(30), days(2), 'migrate', 22],
}

for (const [name, [from, to, by, chargedOn, note]] of Object.entries(CASES))
  test(`an upgrade by ${by} to ${name} ${note ? 'has a note' : 'has no note'}, and moves no timer`, async () => {
    const logger = listeningLogger()
    const v1 = leaseWith(from, { version: '1' })
    const v2 = leaseWith(to, {
      version: '2',
      previous: [v1],
      ...(by === 'migrate' && { migrate: () => undefined }),
    })
    await using rt = await engineFixture([v1], {}, logger)
    for (const key of ['ann', 'bob']) await rt.actor(v1, key).start(undefined)
    await rt.advance(20 * DAY)
    const deps = {
      journal: rt.engine.shard.journal,
      bindings: new Bindings([v2]),
      limits,
      now: rt.clock.now(),
    }
    const [trial] = await tryUpgrades(by, deps)
    await rt.deploy({ actors: [v2] })
    const { notes = [] } = await rt.actor(v2, 'ann').upgrade()
    assert.equal(notes.length, note ? 1 : 0)
    if (note) assert.match(noteText(notes[0]!), note)
    assert.deepEqual(
      trial?.notes ?? [],
      notes.map(one => ({ ...one, actors: 2, actor: 'lease/ann' })),
    )
    const batch = await rt.batch('all', v2, { version: '1' }, { upgrade: true })
    await rt.advance(0)
    const counted = notes.map(one => ({ ...one, actors: 1, actor: 'lease/bob' }))
    assert.deepEqual((await batch.getSnapshot())?.context.notes ?? [], counted)
    assert.equal(logger.logged.length, notes.length)

    await rt.advance((chargedOn - 20) * DAY - 1)
    assert.equal(rt.calls('charge').length, 0)
    await rt.advance(1)
    assert.equal(rt.calls('charge').length, 2)
    assertReplays(rt)
  })

test('a timeout that a retry has begun again gets no note, if the new version has the same', async () => {
  const failing = inTurn(timeout(30), () => assert.fail('nobody has answered'))
  const v1 = leaseWith(failing, { version: '1' })
  const v2 = leaseWith(failing, { version: '2', previous: [v1] })
  await using rt = await engineFixture([v1])
  await rt.actor(v1, 'ann').start(undefined)
  await rt.advance(35 * DAY)
  await rt.actor(v1, 'ann').retry()
  assert.equal([...rt.engine.shard.journal.read('lease/ann')!.record.timers][0]?.dueAt, dayOf(65).getTime())
  await rt.deploy({ actors: [v2] })
  assert.equal((await rt.actor(v2, 'ann').upgrade()).notes, undefined)
})

test('a sleep that keeps its time has a note, even if the old version is no longer listed', async () => {
  const [v1, v2] = [leaseWith(days(25), { version: '1' }), leaseWith(days(31), { version: '2' })]
  await using rt = await engineFixture([v1])
  await rt.actor(v1, 'ann').start(undefined)
  await rt.deploy({ actors: [v2], acceptBrokenRuns: true })
  const { notes = [] } = await rt.actor(v2, 'ann').upgrade()
  assert.match(notes.map(noteText).join(), KEPT)
})

test("a store's delayed event that no handler takes any more is logged", async () => {
  const logger = listeningLogger()
  const free = () => ({ isHeld: false })
  const unitWith = (on: Record<string, typeof free>, options: object) =>
    defineStore({
      type: 'unit',
      create: () => undefined,
      store: { context: { isHeld: true }, on },
      ...options,
    })
  const v1 = unitWith({ expire: free, extend: free }, { version: '1' })
  const v2 = unitWith(
    { release: free, extend: free },
    { version: '2', previous: [v1], migrate: (old: object) => old },
  )
  await using rt = await engineFixture([v1], {}, logger)
  for (const type of ['expire', 'extend']) await rt.actor(v1, 'u-1').send({ type }, { delayMs: '2d' })
  await rt.deploy({ actors: [v2] })
  await rt.actor(v2, 'u-1').upgrade()
  await rt.advance(3 * DAY)
  assert.equal(logger.logged.length, 1)
  assert.match(logger.logged[0]!, /^'expire' for an actor of type 'unit' had no effect/)
})
