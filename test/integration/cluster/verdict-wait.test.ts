/** The order service waits for a purchase's verdict, while another member owns the order's shard. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connect as connectNats } from '@nats-io/transport-node'
import { assign, createMachine } from 'xstate'
import type { Limits } from '#actors/limits/limits.ts'
import { instantServices } from '#apps/demo/instant-services.ts'
import type { FraudVerdict } from '#apps/orders/actors/fraud/scoring.ts'
import { actors, order } from '#apps/orders/service/definitions.ts'
import { type Delivery, deliver } from '#apps/orders/service/delivery/delivery.ts'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import { type Client, connect, defineMachine, type Services } from '#runtime/index.ts'
import { deployments, keyOn, owningAll } from '#test/support/deployments.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

/** A busy machine must not end an owner's wait, or cause repetitions. */
const PATIENT = { waitingRepliesMs: NEVER_MS, clusterAnswerMs: NEVER_MS }

function verdictOf(decision: FraudVerdict['decision']): FraudVerdict {
  return { decision, probability: 0.5, reasons: [], model: 'test' }
}

/** The shop's own model scores the purchase, so its verdict comes in a later commit than its check. */
function purchase(client: Client, orderId: string, onStored?: () => void): Promise<Delivery> {
  const body = JSON.stringify({ orderId, customer: orderId, amount: 40, items: [{ sku: 'a', price: 40 }] })
  const message = readMessage(Buffer.from(body), Date.now(), { scorer: 'provider' })
  return deliver(client, message, { waitsForVerdict: true, onStored })
}

function decisionIn(delivery: Delivery): string | undefined {
  return delivery.status === 202 ? delivery.scored?.context.verdict?.decision : delivery.error
}

async function twoMembers(t: TestContext, score: Services['score'], limits: Partial<Limits> = {}) {
  const deploy = await deployments(t, limits)
  const options = { services: { ...instantServices, score } }
  const [receiver, owner] = [await deploy('a', actors, { options }), await deploy('b', actors, { options })]
  await owningAll(receiver, owner)
  return { receiver, owner, url: deploy.url }
}

test('a verdict takes no request to the owner besides the purchase and its check', async t => {
  const decisions = ['accept', 'review', 'reject'] as const
  const score: Services['score'] = async ({ orderId }) =>
    verdictOf(decisions.find(decision => orderId.startsWith(decision))!)
  const { receiver, owner, url } = await twoMembers(t, score, PATIENT)
  const nats = await connectNats({ servers: url })
  t.after(() => nats.close())
  const requests: string[] = []
  // A request about an order has that type in its subject. The request to unfollow has no type.
  for (const subject of ['perdure.o.*.order.*', 'perdure.o.*.unfollow'])
    nats.subscribe(subject, { callback: (_, request) => void requests.push(request.subject) })
  await nats.flush()

  let orders = 0
  const wrongAnswers: unknown[] = []
  async function requestsFor(decision: string) {
    const orderId = keyOn(owner, 'order', `${decision}-${orders++}`)
    requests.length = 0
    const answer = await purchase(receiver, orderId).then(decisionIn, String)
    if (answer !== decision) wrongAnswers.push({ orderId, answer })
    // This read shows that the subscriptions see requests, and that all earlier ones have arrived.
    await receiver.actor(order, orderId).getSnapshot()
    await nats.flush()
    return requests.map(subject => subject.split('.').at(-1))
  }
  // On a busy machine a verdict may be so late that the service follows its order. Another order is tried then.
  for (const decision of decisions) await untilEqual(() => requestsFor(decision), ['get'])
  assert.deepEqual(wrongAnswers, [])
})

test('a purchase counts as stored before its verdict, which then comes from the next owner', async t => {
  const model = Promise.withResolvers<FraudVerdict>()
  const { receiver, owner } = await twoMembers(t, () => model.promise)
  const orderId = keyOn(owner, 'order')
  const stored = Promise.withResolvers<void>()
  const delivered = purchase(receiver, orderId, stored.resolve)
  await stored.promise
  await owner.stop({ graceMs: 0 })
  model.resolve(verdictOf('review'))
  assert.equal(decisionIn(await delivered), 'review')
})

test('an owner that refuses the awaited states gets the check once, and its verdict is followed', async t => {
  const machine = createMachine({
    id: 'order',
    context: {},
    on: { PURCHASED: { actions: assign({ verdict: verdictOf('accept') }) } },
  })
  const { version } = order
  const withoutStates = defineMachine({ machine, version, create: () => undefined, unhandled: 'record' })
  const deploy = await deployments(t)
  const owner = await deploy('a', [withoutStates])
  await using client = await connect({ actors: [order], servers: deploy.url })

  assert.equal(decisionIn(await purchase(client, 'o')), 'accept')
  const entries = await Array.fromAsync(owner.actor(withoutStates, 'o').history())
  assert.equal(entries.filter(({ command }) => command.commandId === 'purchase').length, 1)
  assert.deepEqual(await Array.fromAsync(owner.deadLetters.list()), [])
})
