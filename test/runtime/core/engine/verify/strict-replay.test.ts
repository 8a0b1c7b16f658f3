/** What `verify --strict` finds after an edit. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { Deploys, HOUR_MS, LARGE, type OrderEdit, orderWith } from '#test/support/edited-code.ts'

const PROVEN = { differences: [], replayedDifferently: [], notReplayed: [] }
const NEW_STATE = { on: { HOLD: 'held' }, states: { held: {} } }

function orderOf({
  price = 1,
  factor = 1,
  packingMs = 1_000,
  ...edit
}: OrderEdit & Partial<Record<'price' | 'factor' | 'packingMs', number>> = {}) {
  const parcel = createMachine(
    {
      initial: 'packing',
      states: { packing: { after: { packingMs: 'packed' } }, packed: { type: 'final' } },
    },
    { delays: { packingMs: () => packingMs } },
  )
  const input = ({ context }: { context: { total: number } }) => context.total * factor
  return orderWith({
    ...edit,
    context: { ...LARGE, ...edit.context },
    actors: { parcel },
    on: { ADD: { actions: assign({ total: ({ context }) => context.total + price }) }, ...edit.on },
    states: {
      charging: { invoke: { src: 'charge', input, onDone: 'paid' } },
      paid: { invoke: { id: 'parcel', src: 'parcel', onDone: 'sent' } },
      sent: { type: 'final' },
      ...edit.states,
    },
    options: { keep: { entries: 10 }, ...edit.options },
  })
}

/** Three orders: one has ended and had a child, one was reset, and one has a pruned history. */
async function storeOrders(t: TestContext): Promise<Deploys> {
  const deploys = new Deploys(t)
  await deploys.deploy(orderOf(), limits.digestEvery)
  await deploys.send('ended', 'PAY')
  await deploys.send('reset', 'ADD', 'ADD')
  await deploys.actor('reset').reset({ toSeq: 2, reason: 'a test' })
  await deploys.send('reset', 'ADD')
  await deploys.send('pruned', ...Array(40).fill('ADD'))
  await deploys.runtime.advance(2 * HOUR_MS)
  assert.equal((await deploys.state('ended')).value, 'sent')
  assert.ok(deploys.runtime.engine.shard.journal.entries('order/pruned', 0, 1)[0]!.seq > 1)
  return deploys
}

for (const [name, edit] of Object.entries({ state: NEW_STATE, field: { context: { coupon: null } } }))
  test(`every entry replays after a new ${name}, before and after its deploy`, async t => {
    const deploys = await storeOrders(t)
    const { entries } = deploys.strict()
    assert.deepEqual(deploys.strict(orderOf(edit)), { ...PROVEN, entries })
    await deploys.deploy(orderOf(edit), limits.digestEvery)
    await deploys.send('reset', 'ADD')
    assert.deepEqual(deploys.strict(), { ...PROVEN, entries: entries + 2 })
  })

test('another input, context or delay is found behind an edit of the structure', async t => {
  const deploys = await storeOrders(t)
  const differing = (edit: object) => {
    const { differences, replayedDifferently } = deploys.strict(orderOf({ ...NEW_STATE, ...edit }))
    assert.deepEqual(differences, [])
    return replayedDifferently.map(({ actor }) => actor).sort()
  }
  assert.deepEqual(differing({ factor: 2 }), ['order/ended'])
  assert.deepEqual(differing({ price: 2 }), ['order/pruned', 'order/reset'])
  assert.deepEqual(differing({ packingMs: 5 }), ['order/ended/parcel'])
})

test('an edit that throws is reported with its error', async t => {
  const deploys = new Deploys(t)
  await deploys.deploy(orderOf())
  await deploys.send('a', 'ADD')
  const ADD = { actions: assign(() => assert.fail('no price')) }
  const [finding] = deploys.strict(orderOf({ on: { ADD } })).replayedDifferently
  assert.match(finding!.what, /was 'applied', and is now 'failed': .*no price/)
})

test('the actors of a version that is gone are named, and their entries are not counted', async t => {
  const deploys = new Deploys(t)
  await deploys.deploy(orderOf())
  await deploys.send('a', 'ADD')
  await deploys.actor('a').terminate('a test')
  assert.deepEqual(deploys.strict(orderOf({ options: { version: '2' } })), {
    ...PROVEN,
    entries: 0,
    notReplayed: [{ actor: 'order/a', seq: 1, what: 'it ran order@1, which the definitions do not include' }],
  })
})
