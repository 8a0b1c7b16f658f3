/** The option `renamed`: waiting actors follow a state or a field to its new name, and back at a rollback. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyStateMachine, assign, createActor, createMachine } from 'xstate'
import { z } from 'zod'
import {
  type AnyDefinition,
  activity,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
} from '#runtime/index.ts'
import { Deploys, HOUR_MS } from '#test/support/edited-code.ts'

interface Names {
  readonly open?: string
  readonly review?: string
  readonly last?: string
  readonly cents?: string
}

/** A claim whose state `open.review` has the given work, and is remembered by a history state while it is on hold. */
function claimWith(names: Names, renamed?: object, work: object = {}, more: object = {}): AnyDefinition {
  const { open = 'open', review = 'review', last = 'last', cents = 'balance' } = names
  const add = assign(({ context }) => ({ [cents]: context[cents] + 5 }))
  const states = {
    [review]: { on: { ADD: { actions: add } }, ...work },
    [last]: { type: 'history' },
    ...more,
  }
  const machine: AnyStateMachine = createMachine(
    {
      id: 'claim',
      context: { [cents]: 0 },
      initial: open,
      states: {
        [open]: { initial: review, states, on: { HOLD: 'held' } },
        held: { on: { RESUME: `${open}.${last}` } },
        paid: {},
      },
    } as never,
    { actors: { pay: slowPayment(), check: checkMachine } },
  )
  return defineMachine({ machine, version: '1', ...(renamed && { renamed }) })
}

const keys: string[] = []
/** Its first attempt fails, and the second follows within an hour. */
const slowPayment = () =>
  activity(
    async ({ attempt, idempotencyKey }) => {
      keys.push(idempotencyKey)
      if (attempt === 1) throw new Error('down')
    },
    { retry: { initialMs: '30m', maxMs: '30m' } },
  )
const checkMachine = createMachine({
  id: 'check',
  initial: 'running',
  states: { running: { after: { [HOUR_MS]: 'ended' } }, ended: { type: 'final' } },
})

const NEW = { open: 'active', review: 'adjudication', last: 'previous', cents: 'cents' }
const RENAMED = {
  states: { open: 'active', 'open.review': 'adjudication', 'open.last': 'previous' },
  fields: { balance: 'cents' },
}
const OLD_STATE = { value: { open: 'review' }, context: { balance: 10 } }

async function waiting(t: TestContext, definition: AnyDefinition, ...events: string[]): Promise<Deploys> {
  const site = new Deploys(t)
  await site.deploy(definition)
  await site.send('c', ...events)
  return site
}

async function stateOf(site: Deploys, key = 'c') {
  const { value, context } = await site.state(key)
  return { value, context }
}

test('actors follow renamed states and fields, and the unchanged old build rolls that back', async t => {
  const site = await waiting(t, claimWith({}), 'ADD')
  await site.send('held', 'HOLD')
  assert.deepEqual(site.waiting(claimWith(NEW, RENAMED)), { differences: [], missed: [] })
  await site.deploy(claimWith(NEW, RENAMED))
  await site.send('c', 'ADD')
  assert.deepEqual(await stateOf(site), { value: { active: 'adjudication' }, context: { cents: 10 } })
  await site.send('held', 'RESUME')
  assert.deepEqual((await site.state('held')).value, { active: 'adjudication' })
  await site.send('held', 'HOLD')
  await site.send('new', 'ADD', 'ADD')

  await site.deploy(claimWith({}))
  await site.send('held', 'RESUME', 'ADD', 'ADD')
  for (const key of ['c', 'new', 'held']) assert.deepEqual(await stateOf(site, key), OLD_STATE, key)
  assert.deepEqual([await site.problems(), site.differences(), site.logged], [[], [], []])
})

const PAID = '#claim.paid'
const RUNNING_WORK = {
  'a timer': () => ({ after: { [HOUR_MS]: PAID } }),
  'a call': () => ({ invoke: { src: 'pay', onDone: PAID } }),
  'an inline call': () => ({ invoke: { src: slowPayment(), onDone: PAID } }),
  'a child': () => ({ invoke: { src: 'check', onDone: PAID } }),
}

for (const [name, work] of Object.entries(RUNNING_WORK))
  for (const direction of ['a rename', 'its rollback'])
    test(`${name} of the state goes on through ${direction}`, async t => {
      const [before, after] = [claimWith({}, undefined, work()), claimWith(NEW, RENAMED, work())]
      const site = new Deploys(t)
      await site.deploy(before)
      if (direction === 'its rollback') await site.deploy(after)
      keys.length = 0
      await site.send('c')
      await site.runtime.advance('10m')
      await site.deploy(direction === 'a rename' ? after : before)
      await site.runtime.advance('50m')
      assert.deepEqual([(await site.state('c')).value, await site.problems()], ['paid', []])
      assert.deepEqual([keys.length, new Set(keys).size], name.endsWith('call') ? [2, 1] : [0, 0])
    })

test('an inline call whose attempt the deploy has stopped is made again', async t => {
  const invoking = (call: () => Promise<void>) => ({ invoke: { src: activity(call), onDone: PAID } })
  const site = new Deploys(t)
  await site.deploy(
    claimWith(
      {},
      undefined,
      invoking(() => new Promise(() => {})),
    ),
  )
  await site.actor('c').start(undefined, { id: site.id })
  await site.runtime.stop({ graceMs: 0 })
  await site.deploy(
    claimWith(
      NEW,
      RENAMED,
      invoking(async () => {}),
    ),
  )
  await site.runtime.advance('1m')
  assert.deepEqual([(await site.state('c')).value, await site.problems(), site.logged], ['paid', [], []])
})

test('verify names an actor whose running child is inline logic of the renamed state', async t => {
  const work = { invoke: { src: checkMachine, onDone: PAID } }
  const site = await waiting(t, claimWith({}, undefined, work))
  const { differences } = site.waiting(claimWith(NEW, RENAMED, work))
  assert.match(differences[0]!.what, /'xstate.invoke.0.claim.open.review' is in progress/)
})

test('a rename that was not declared suspends the actor, and the option that its error names resumes it', async t => {
  const site = await waiting(t, claimWith({}), 'ADD')
  const names = { review: 'adjudication', cents: 'cents' }
  await site.deploy(claimWith(names))
  assert.match(site.suspension('claim/c'), /renamed: \{ fields: \{ 'balance': 'cents' \} \}/)
  const fields = { balance: 'cents' }
  const [difference] = site.waiting(claimWith(names, { fields })).differences
  assert.match(difference!.what, /renamed: \{ states: \{ 'open.review': '…' \} \}/)
  await site.deploy(claimWith(names, { fields, states: { 'open.review': 'adjudication' } }))
  assert.deepEqual(await site.problems(), [])
  assert.deepEqual(await stateOf(site), { value: { open: 'adjudication' }, context: { cents: 5 } })
})

test('an idle actor follows renames whose option is gone, and whose old name is in use again', async t => {
  const site = await waiting(t, claimWith({}), 'ADD')
  // The pause keeps the deploy pass from storing the renames.
  await site.runtime.pause()
  await site.runtime.deploy({ actors: [claimWith(NEW, RENAMED)] })
  const names = { ...NEW, cents: 'amount' }
  await site.deploy(claimWith(names, { fields: { cents: 'amount' } }, {}, { review: {} }))
  assert.deepEqual(await stateOf(site), { value: { active: 'adjudication' }, context: { amount: 5 } })
})

test('a search by state finds the actors that no command has touched since the rename', async t => {
  const site = await waiting(t, claimWith({}))
  await site.send('held', 'HOLD')
  const found = async (definition: AnyDefinition, state: string) => {
    const rows = await Array.fromAsync(site.runtime.list(definition, { state }))
    assert.equal(await site.runtime.count(definition, { state }), rows.length)
    return rows.map(({ id, value }) => [id, value])
  }
  const renamed = claimWith(NEW, RENAMED)
  const underNewName = [['claim/c', { active: 'adjudication' }]]
  // The pause keeps the deploy pass from storing the renames.
  await site.runtime.pause()
  await site.runtime.deploy({ actors: [renamed] })
  assert.deepEqual(await found(renamed, 'active.adjudication'), underNewName)
  const entries = () => site.runtime.engine.shard.journal.read('claim/c')?.record.seq
  assert.equal(entries(), 1)
  await site.runtime.resume()
  await site.runtime.advance('1m')
  assert.deepEqual(await found(renamed, 'active.adjudication'), underNewName)
  assert.equal(entries(), 2)
  await site.runtime.pause()
  await site.runtime.deploy({ actors: [claimWith({})] })
  assert.deepEqual(await found(claimWith({}), 'open'), [['claim/c', { open: 'review' }]])
})

test('a state from before the rename is read with the names of its time', async t => {
  const site = await waiting(t, claimWith({}), 'ADD', 'ADD', 'ADD')
  await site.deploy(claimWith(NEW, RENAMED))
  await site.send('c', 'ADD')
  const { value, context } = (await site.actor('c').getSnapshot({ atSeq: 3 }))!
  assert.deepEqual({ value, context }, OLD_STATE)
})

function accountWith(context: object, field: string, fields?: Record<string, string>): AnyDefinition {
  const on = { ADD: (old: object) => ({ ...old, [field]: { city: 'Oslo' } }) }
  return defineStore({
    type: 'account',
    version: '1',
    store: { context, on } as never,
    renamed: { ...(fields && { fields }) },
  }) as never
}

test('a store follows a field within a renamed field, which also gains a part', async t => {
  const site = await waiting(t, accountWith({ address: { city: '' } }, 'address'), 'ADD')
  const fields = { address: 'home', 'address.city': 'town' }
  await site.deploy(accountWith({ home: { town: '', zip: 0 } }, 'home', fields))
  assert.deepEqual((await site.state('c')).context, { home: { town: 'Oslo', zip: 0 } })
})

test('a field that the old build only assigns is renamed, and rolled back', async t => {
  const before = accountWith({}, 'receipt')
  const site = await waiting(t, before, 'ADD')
  await site.deploy(accountWith({ proof: null }, 'proof', { receipt: 'proof' }))
  assert.deepEqual((await site.state('c')).context, { proof: { city: 'Oslo' } })
  await site.send('c', 'ADD')
  await site.deploy(before)
  assert.deepEqual((await site.state('c')).context, { receipt: { city: 'Oslo' } })
})

test('a field is renamed if the context function parses its input', async t => {
  const withField = (field: string, renamed?: object) => {
    const context = ({ input }: { input: unknown }) => ({ [field]: z.int().default(0).parse(input) })
    const on = { ADD: { actions: assign({ [field]: 5 }) } }
    const machine: AnyStateMachine = createMachine({ id: 'claim', context, on } as never)
    return defineMachine({ machine, version: '1', ...(renamed && { renamed }) })
  }
  const site = await waiting(t, withField('balance'), 'ADD')
  await site.deploy(withField('cents', { fields: { balance: 'cents' } }))
  assert.deepEqual((await site.state('c')).context, { cents: 5 })
  await site.send('c', 'ADD')
  await site.deploy(withField('balance'))
  assert.deepEqual((await site.state('c')).context, { balance: 5 })
})

test('an actor without own fields follows a chain of renames that a stand-in cannot show', async t => {
  const withContext = (context: object, fields?: Record<string, string>) => {
    const machine: AnyStateMachine = createMachine({ id: 'claim', context, on: { ADD: {} } } as never)
    return defineMachine({ machine, version: '1', ...(fields && { renamed: { fields } }) })
  }
  const site = new Deploys(t)
  await site.deploy(withContext(() => ({ address: { city: 0 } })))
  // An imported actor has no input, and so no own fields.
  const snapshot = createActor(createMachine({ context: { address: { city: 5 } } })).getPersistedSnapshot()
  await site.actor('c').start(undefined, { id: site.id, snapshot })
  const branching = ({ input }: { input: { kind: string } }) =>
    input.kind === 'claim' ? { place: { town: 0 } } : {}
  await site.deploy(withContext(branching, { address: 'home', home: 'place', 'home.city': 'town' }))
  assert.deepEqual((await site.state('c')).context, { place: { town: 5 } })
})

const PARENTS = {
  'a machine': (child: AnyDefinition) =>
    defineMachine({
      version: '1',
      machine: createMachine({
        id: 'case',
        invoke: { id: 'part', src: child.machine },
      } as never) as AnyStateMachine,
    }),
  'an each of a workflow': (child: AnyDefinition) =>
    defineWorkflow({
      type: 'case',
      version: '1',
      actors: { parts: each(child as never) },
      *run({ parts }) {
        yield* parts([undefined] as never)
      },
    }),
}

for (const [parent, parentOf] of Object.entries(PARENTS))
  test(`a child of ${parent} follows the renames of its own definition`, async t => {
    const work = RUNNING_WORK['a timer']()
    const site = await waiting(t, parentOf(claimWith({}, undefined, work)))
    await site.deploy(parentOf(claimWith(NEW, RENAMED, work)))
    await site.runtime.advance(HOUR_MS)
    assert.deepEqual(await site.problems(), [])
    const { journal } = site.runtime.engine.shard
    const [child] = journal.list({ state: 'paid', limit: 1 })
    assert.deepEqual((await site.runtime.engine.api.get({ address: child!.address }))?.context, { cents: 0 })
  })

test('the paths are checked when the actor is defined', () => {
  const refusals: [object, RegExp][] = [
    [
      { states: { 'active.review': 'adjudicaton' } },
      /no state 'active.adjudicaton'; did you mean 'adjudication'/,
    ],
    [{ states: { 'opne.review': 'adjudication' } }, /no state 'opne.adjudication'/],
    [{ states: { held: 'paid' } }, /'held' still exists/],
    [{ states: { review: 'active.adjudication' } }, /the new name of the last part/],
    [{ states: { a: 'paid', b: 'paid' } }, /two names become 'paid'/],
    [{ fields: { balance: 'euros' } }, /the initial context has no field 'euros'/],
    [{ state: {} }, /renamed.state: expected only states or fields/],
  ]
  for (const [renamed, message] of refusals)
    assert.throws(() => claimWith(NEW, renamed), { code: 'InvalidDefinition', message })
})

const NOTHING_FOUND = { differences: [], replayedDifferently: [], notReplayed: [] }

function strictFindings(site: Deploys, definition?: AnyDefinition) {
  const { differences, replayedDifferently, notReplayed } = site.strict(definition)
  return { differences, replayedDifferently, notReplayed }
}

test('verify --strict passes a renamed field, before its deploy, after it, and after its rollback', async t => {
  const amount = z.int().default(0)
  const before = defineStore({
    type: 'account',
    version: '1',
    store: {
      context: (input: unknown) => ({ balance: amount.parse(input) }),
      on: { ADD: ({ balance }) => ({ balance: balance + 5 }) },
    },
  })
  const after = defineStore({
    type: 'account',
    version: '1',
    renamed: { fields: { balance: 'cents' } },
    store: {
      context: (input: unknown) => ({ cents: amount.parse(input) }),
      on: { ADD: ({ cents }) => ({ cents: cents + 5 }) },
    },
  })
  const site = await waiting(t, before, 'ADD', 'ADD')
  for (const definition of [after, before]) {
    assert.deepEqual(strictFindings(site, definition), NOTHING_FOUND)
    await site.deploy(definition)
    await site.send('c', 'ADD')
    assert.deepEqual(strictFindings(site), NOTHING_FOUND)
  }
})

test('verify --strict reports a renamed state, since the entries have recorded its old name', async t => {
  const site = await waiting(t, claimWith({}), 'ADD')
  const fieldOnly = claimWith({ cents: 'cents' }, { fields: RENAMED.fields })
  assert.deepEqual(strictFindings(site, fieldOnly), NOTHING_FOUND)
  const { differences, replayedDifferently } = strictFindings(site, claimWith(NEW, RENAMED))
  assert.deepEqual(differences, [])
  assert.match(replayedDifferently[0]!.what, /leads to state .*adjudication.* now, and led to .*review/)
})
