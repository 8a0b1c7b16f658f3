/** A deploy adds a timer or an `invoke` where actors are already waiting. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import { type AnyStateMachine, createMachine, fromPromise } from 'xstate'
import { DeployPass } from '#runtime/core/engine/maintenance/deploy-pass.ts'
import { packOutline, unpackOutline } from '#runtime/core/engine/verify/version-history.ts'
import { type AnyDefinition, activity, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { Deploys, HOUR_MS } from '#test/support/edited-code.ts'

const EXPIRY = { after: { [HOUR_MS]: 'expired' } }
const HOUR = { timeoutMs: HOUR_MS }
const down = activity(() => Promise.reject(new Error('down')), {
  retry: { initialMs: '1000d', maxMs: '1000d' },
})

function offerMachine(open: object, more: object = {}): AnyStateMachine {
  const states = { open: { on: { ACCEPT: 'accepted' }, ...open }, accepted: {}, expired: {}, ...more }
  return createMachine({ id: 'offer', initial: 'open', states } as never, {
    actors: { down, mail: fromPromise(async () => {}) },
    delays: { computed: () => HOUR_MS },
  })
}

const offer = (open: object = {}, more: object = {}): AnyDefinition =>
  defineMachine({ version: '1', machine: offerMachine(open, more) })

/** Its source text is the same for all options, as if they were constants of its module. */
const approval = (options: object = {}, isCalling = false): AnyDefinition =>
  defineWorkflow({
    type: 'approval',
    version: '1',
    actors: { down },
    *run({ receive, begin, down }) {
      if (isCalling) yield* begin(down())
      const event = yield* receive('APPROVE', options)
      if (event === undefined) return 'expired'
      yield* receive('SHIP')
      return 'shipped'
    },
  })

const rewrittenApproval = (): AnyDefinition =>
  defineWorkflow({
    type: 'approval',
    version: '1',
    actors: { down },
    *run({ receive }) {
      return (yield* receive('APPROVE', HOUR)) === undefined ? 'expired' : 'approved'
    },
  })

/** Lets the actor `old` wait for a day, and then deploys the edit. */
async function edited(t: TestContext, before: AnyDefinition, after: AnyDefinition): Promise<Deploys> {
  const site = new Deploys(t)
  await site.deploy(before)
  await site.send('old')
  await site.runtime.advance('1d')
  await site.deploy(after)
  return site
}

async function hasExpired(site: Deploys, key = 'old'): Promise<boolean> {
  const { value, output } = await site.state(key)
  return value === 'expired' || output === 'expired'
}

async function assertExpiresInAnHour(site: Deploys): Promise<void> {
  await site.runtime.advance(HOUR_MS - 1)
  assert.equal(await hasExpired(site), false)
  await site.runtime.advance(1)
  assert.equal(await hasExpired(site), true)
  assert.deepEqual([await site.problems(), site.differences()], [[], []])
}

const unbegun = async (site: Deploys): Promise<string> =>
  (await site.problems()).filter(line => /not begun|cannot be told/.test(line)).join('\n')

/** Stops the runtime, and leaves the histories of versions as that release writes them. */
async function leaveAs(release: '1.7' | '2.0', site: Deploys): Promise<void> {
  await site.runtime.stop()
  const db = new Database(join(site.path, 'journal.db'))
  db.function('without_sources', (packed: string) => {
    const { sources, normalizedSources: _, ...stored } = unpackOutline(packed)
    return packOutline(release === '2.0' && sources !== undefined ? { ...stored, sources } : stored)
  })
  db.exec(
    "UPDATE fingerprint SET fingerprint = without_sources(fingerprint) WHERE version LIKE '% outline %'",
  )
  db.close()
}

/** Keeps all runtimes from searching their waiting actors, until the result is disposed of. */
function withoutScan(t: TestContext): Disposable {
  const { mock } = t.mock.getter(DeployPass.prototype, 'canAdvance', () => false)
  return { [Symbol.dispose]: () => mock.restore() }
}

/** Lets the actor `old` wait under 1.7, which then runs each of the edits. */
async function editedUnder17(
  t: TestContext,
  first: AnyDefinition,
  ...edits: AnyDefinition[]
): Promise<Deploys> {
  using _ = withoutScan(t)
  const site = new Deploys(t)
  site.format = 12
  await site.deploy(first)
  await site.send('old')
  for (const edit of edits) await site.deploy(edit)
  await leaveAs('1.7', site)
  site.format = 13
  return site
}

const KINDS = [
  {
    kind: 'an after',
    without: () => offer(),
    withTimer: () => offer(EXPIRY),
    rewritten: () => offer(EXPIRY, { disputed: {} }),
  },
  {
    kind: 'a timeout',
    without: () => approval(),
    withTimer: () => approval(HOUR),
    rewritten: rewrittenApproval,
  },
]

for (const { kind, without, withTimer, rewritten } of KINDS) {
  test(`${kind} that is added begins by itself, and counts from the deploy`, async t => {
    const site = await edited(t, without(), withTimer())
    assert.deepEqual([await site.problems(), site.logged], [[], []])
    await site.deploy(withTimer())
    await assertExpiresInAnHour(site)
  })

  test(`verify says beforehand whom ${kind} reaches, and all of them get it`, async t => {
    const site = new Deploys(t)
    await site.deploy(without())
    const keys = Array.from({ length: 150 }, (_, index) => `k${index}`)
    for (const key of keys) await site.send(key)
    await site.send('past', 'ACCEPT', 'APPROVE')
    const reached = site.reached(withTimer())
    assert.equal(reached.length, keys.length)
    assert.match(reached[0]!, /\/k0: .* begins at the deploy, and is due 3600000 ms later$/)
    assert.deepEqual(site.waiting(withTimer()), { differences: [], missed: [] })
    const { seq } = await site.state('past')
    await site.deploy(withTimer())
    assert.deepEqual(site.reached(), [])
    await site.runtime.advance(HOUR_MS)
    for (const key of keys) assert.ok(await hasExpired(site, key), key)
    assert.equal((await site.state('past')).seq, seq)
  })

  test(`a rollback leaves ${kind} harmless, and the next deploy begins it again`, async t => {
    const site = await edited(t, without(), withTimer())
    await site.deploy(without())
    await site.runtime.advance('1d')
    assert.deepEqual([await hasExpired(site), await site.problems()], [false, []])
    await site.deploy(withTimer())
    await assertExpiresInAnHour(site)
  })

  test(`${kind} that was added under 1.7 is listed until an operator begins it`, async t => {
    const site = await editedUnder17(t, without(), withTimer())
    assert.deepEqual(site.reached(), [])
    for (const definition of [withTimer(), rewritten()]) {
      await site.deploy(definition)
      await site.runtime.advance('1d')
      assert.match(
        await unbegun(site),
        /^\w+\/old: .* has not begun: use 'upgrade' with 'begin' or 'dismiss'$/,
      )
    }
    await site.actor('old').upgrade({ begin: true, id: site.id })
    await assertExpiresInAnHour(site)
  })

  test(`${kind} that is added after the upgrade reaches an actor of 1.7`, async t => {
    const site = await editedUnder17(t, without())
    await site.deploy(without())
    // The first commit gives the journal format 13.
    await site.send('new')
    await site.deploy(rewritten())
    await assertExpiresInAnHour(site)
  })
}

for (const [code, deployed] of [
  ['the same code', () => approval(HOUR)],
  ['other code', rewrittenApproval],
] as const) {
  test(`a timeout that was added under 1.7, and that 2.0 has not marked, is listed when 3.0 runs ${code}`, async t => {
    const site = await editedUnder17(t, approval(), approval(HOUR))
    {
      // The runtime of 2.0 is held at format 12, or stops before it has reached the run.
      using _ = withoutScan(t)
      await site.deploy(approval(HOUR))
      await leaveAs('2.0', site)
    }
    await site.deploy(deployed())
    await site.runtime.advance('1d')
    assert.equal(await hasExpired(site), false)
    assert.match(await unbegun(site), /^approval\/old: .* has not begun/)
  })
}

test('an after that is added in the deploy of 2.0 reaches an actor of 1.7', async t => {
  const site = await editedUnder17(t, offer())
  await site.deploy(offer(EXPIRY))
  await assertExpiresInAnHour(site)
})

const CALLING = { invoke: { src: 'down' } }
const LISTED = [
  { work: 'a computed delay', before: offer(), after: offer({ after: { computed: 'expired' } }) },
  { work: 'an invoke', before: offer(), after: offer({ invoke: { src: 'mail', onDone: 'expired' } }) },
  { work: 'an after of a running call', before: offer(CALLING), after: offer({ ...CALLING, ...EXPIRY }) },
  { work: 'an after of an added call', before: offer(), after: offer({ ...CALLING, ...EXPIRY }) },
  { work: 'a date that has passed', before: approval(), after: approval({ until: new Date(0) }) },
  { work: 'a timeout beside a running call', before: approval({}, true), after: approval(HOUR, true) },
]

for (const { work, before, after } of LISTED) {
  test(`${work} is listed until an operator begins it`, async t => {
    const site = await edited(t, before, after)
    await site.runtime.advance('1d')
    await site.deploy(after)
    assert.deepEqual([await hasExpired(site), site.reached()], [false, []])
    assert.match(await unbegun(site), /^\w+\/old: .* has not begun/)
    assert.match(site.waiting().missed[0]!.what, /has not begun/)
    await site.actor('old').upgrade({ begin: true, id: site.id })
    await site.runtime.advance(HOUR_MS)
    assert.deepEqual([await hasExpired(site), await unbegun(site), site.differences()], [true, '', []])
  })

  test(`${work} that is dismissed is not listed again, and never begins`, async t => {
    const site = await edited(t, before, after)
    await site.actor('old').upgrade({ dismiss: true, id: site.id })
    await site.deploy(after)
    await site.actor('old').upgrade({ begin: true, id: site.id })
    await site.runtime.advance('1d')
    assert.deepEqual([await hasExpired(site), await unbegun(site)], [false, ''])
    assert.deepEqual([site.waiting().missed, site.differences()], [[], []])
  })

  test(`${work} is no longer listed after a rollback, or once the wait has ended`, async t => {
    const site = await edited(t, before, after)
    await site.deploy(before)
    assert.equal(await unbegun(site), '')
    await site.deploy(after)
    assert.notEqual(await unbegun(site), '')
    await site.send('old', 'ACCEPT', 'APPROVE')
    assert.equal(await unbegun(site), '')
  })
}

test("a call in another region holds back only an after that would leave the call's state", async t => {
  const regions = (after: object) => ({
    type: 'parallel',
    states: { mail: CALLING, wait: { initial: 'early', states: { early: { after }, late: {} } } },
  })
  const within = await edited(t, offer(regions({})), offer(regions({ [HOUR_MS]: 'late' })))
  await within.runtime.advance(HOUR_MS)
  assert.deepEqual((await within.state('old')).value, { open: { mail: {}, wait: 'late' } })
  const out = await edited(t, offer(regions({})), offer(regions({ [HOUR_MS]: '#offer.expired' })))
  assert.match(await unbegun(out), /an 'after' of the state 'open.wait.early'/)
})

test('a timer that a deploy has begun is also canceled by a later edit that is no plain rollback', async t => {
  const site = await edited(t, offer(), offer(EXPIRY))
  await site.deploy(offer({}, { disputed: {} }))
  await site.runtime.advance('1d')
  assert.deepEqual([(await site.state('old')).value, await site.problems()], ['open', []])
})

test('a command with an early time does not shorten an added timer', async t => {
  const site = new Deploys(t)
  await site.deploy(offer())
  await site.send('old')
  const at = site.runtime.clock.now()
  await site.runtime.advance('1d')
  using _ = withoutScan(t)
  await site.deploy(offer(EXPIRY))
  const [target, event] = ['offer/old', { type: 'TOUCH' }]
  site.runtime.engine.shard.host.submit({
    kind: 'message',
    commandId: 'm',
    sender: target,
    target,
    at,
    event,
  })
  await site.runtime.advance(0)
  await assertExpiresInAnHour(site)
})

test('a timeout that is dismissed stays so through a rollback', async t => {
  const site = await edited(t, approval({}, true), approval(HOUR, true))
  await site.actor('old').upgrade({ dismiss: true, id: site.id })
  await site.deploy(approval({}, true))
  await site.deploy(approval(HOUR, true))
  assert.equal(await unbegun(site), '')
})

test('a date that is begun keeps its time', async t => {
  const site = await edited(t, approval(), approval())
  await site.deploy(approval({ until: new Date(site.runtime.clock.now() + 2 * HOUR_MS) }))
  await site.runtime.advance(HOUR_MS)
  await site.actor('old').upgrade({ begin: true, id: site.id })
  await assertExpiresInAnHour(site)
})

test('a batch dismisses the work of many actors, and cannot also begin it', async t => {
  const after = offer(CALLING)
  const site = await edited(t, offer(), after)
  await assert.rejects(
    site.actor('old').upgrade({ begin: true, dismiss: true }),
    /either 'begin' or 'dismiss'/,
  )
  const batch = await site.runtime.batch('dismissal', after, {}, { upgrade: { dismiss: true } })
  await site.runtime.advance(0)
  assert.deepEqual([(await batch.output()).applied, await site.problems()], [1, []])
})

test('a child gets an added timer too', async t => {
  const parentOf = (open: object) =>
    defineMachine({
      version: '1',
      machine: createMachine({
        id: 'cart',
        invoke: { id: 'part', src: offerMachine(open) },
      }) as AnyStateMachine,
    })
  const site = await edited(t, parentOf({}), parentOf(EXPIRY))
  await site.runtime.advance(HOUR_MS)
  assert.equal((await site.runtime.engine.api.get({ address: 'cart/old/part' }))?.value, 'expired')
})

test('an event that comes in time cancels an added timeout', async t => {
  const site = await edited(t, approval(), approval(HOUR))
  await site.send('old', 'APPROVE')
  await site.runtime.advance('1d')
  await site.send('old', 'SHIP')
  assert.deepEqual([(await site.state('old')).output, site.differences()], ['shipped', []])
})
