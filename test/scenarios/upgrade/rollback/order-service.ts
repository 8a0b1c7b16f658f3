/**
 * Deploys the order service of each build in turn, and kills it while the gateway has taken money without answering.
 * The orders are in yen, of guests, and with values that the shop ignores, and no build may stop them for that.
 * Whichever build has judged an order, that verdict must stay, and the money must move once.
 */
import assert from 'node:assert/strict'
import { sumAmounts } from '#apps/orders/actors/common/money.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until, untilCostly } from '#test/support/until.ts'
import { Providers } from '../../order-service/providers.ts'
import { orderServiceOf, TOO_NEW } from '../command-line.ts'
import { type Build, type Deploy, operate, verify } from './build.ts'

const AMOUNT = 7_200
const REFUND = { type: 'REFUND', id: 'r', amount: 1_000 }
const LANES = 3
const DEFINITIONS = 'orders/service/definitions.js'
/** The orders that each process must finish before it is killed. */
const ORDERS_PER_DEPLOY = 18

interface OrderView {
  readonly verdict?: { readonly decision: 'accept' | 'review' | 'reject' }
  readonly review?: unknown
  readonly charged: number
  readonly refunded: number
}

function purchaseOf(orderId: string): object {
  const customer = [`buyer-${orderId}`, 'guest', 'walk-in', `buyer-${orderId}`][Number(orderId) % 4]
  const signals = {
    email: `${orderId}@example.com`,
    ...(Number(orderId) % 2 === 1 && { phone: '0000000000' }),
  }
  return { orderId, customer, amount: AMOUNT, currency: 'JPY', signals }
}

/** A shop and its reviewer, who repeat each request until the service answers it. */
class Shop {
  /** The first verdict that the shop has seen of each order. */
  readonly verdicts = new Map<string, NonNullable<OrderView['verdict']>>()
  placed = 0
  finished = 0
  isOpen = true
  readonly #service: OrderService

  constructor(service: OrderService) {
    this.#service = service
  }

  async sell(): Promise<void> {
    for (; this.isOpen; this.finished++) {
      const orderId = String(this.placed++)
      await this.send(purchaseOf(orderId))
      const verdict = await this.#waitFor(orderId, order => order.verdict)
      this.verdicts.set(orderId, verdict)
      if (verdict.decision === 'reject') continue
      if (verdict.decision === 'review') await this.#approve(orderId)
      await this.#waitFor(orderId, order => order.charged === AMOUNT || undefined)
      await this.send({ orderId, ...REFUND })
      await this.#waitFor(orderId, order => order.refunded === REFUND.amount || undefined)
    }
  }

  async send(message: object): Promise<void> {
    await untilCostly(
      async () => (await this.#service.post(message)) === 202 || undefined,
      () => `${JSON.stringify(message)}\n${this.#service.output}`,
    )
  }

  async #approve(orderId: string): Promise<void> {
    await untilCostly(async () => {
      if ((await this.#service.get<OrderView>(`/orders/${orderId}`)).review) return true
      await this.#service.post(
        { type: 'APPROVE', by: 'ann' },
        this.#service.env.STAFF_TOKEN,
        `/actors/order/${orderId}/send`,
      )
      return undefined
    })
  }

  async #waitFor<Value extends object | true>(
    orderId: string,
    pick: (order: OrderView) => Value | undefined,
  ) {
    let order: OrderView | undefined
    return await untilCostly(
      async () => {
        order = await this.#service.get<OrderView>(`/orders/${orderId}`)
        return pick(order)
      },
      () => `${JSON.stringify(order)}\n${this.#service.output}`,
    )
  }
}

export async function rollBackOrderService(path: string, builds: readonly Deploy[]): Promise<void> {
  await using providers = new Providers()
  // Without those settings, the bundled model scores the orders, and people review them.
  const {
    FRAUD_URL: _fraud,
    LLM_URL: _url,
    LLM_MODEL: _model,
    ...settings
  } = await providers.listenWithShop()
  await using service = new OrderService({
    ...settings,
    PERDURE_PATH: path,
    CURRENCY: 'JPY',
    IGNORED_VALUES: 'phone=0000000000,customer=walk-in',
    DRAIN_SECONDS: '0',
  })
  const start = ({ dist }: Build) => service.start(orderServiceOf(dist))
  const shop = new Shop(service)
  const lanes = Promise.all(Array.from({ length: LANES }, () => shop.sell()))

  const release = builds[0]!
  for (const build of builds) {
    const [first, goal] = [shop.placed, shop.finished + ORDERS_PER_DEPLOY]
    await start(build)
    // A shop may repeat a purchase at any time, so each build gets all that the earlier ones have stored.
    for (const orderId of [...shop.verdicts.keys()]) await shop.send(purchaseOf(orderId))
    await Promise.race([lanes, until(() => shop.finished >= goal || undefined)])
    await operate(build, path)
    providers.chargesAnsweredMax = 0
    await until(() => providers.unanswered.pop())
    await service.stop('SIGKILL')
    providers.chargesAnsweredMax = Number.POSITIVE_INFINITY
    providers.unanswered.length = 0
    const stopped = [...shop.verdicts].filter(
      ([id, { decision }]) => Number(id) >= first && decision !== 'accept',
    )
    console.log(
      `the service is killed on ${build.name}: ${shop.placed} orders, ${stopped.length} newly stopped`,
    )
    assert.deepEqual(stopped, [], 'the fraud check has stopped good orders')
    if (build.action === 'release') await verify(release, path, DEFINITIONS)
  }

  await assert.rejects(start(release), TOO_NEW)
  console.log('the release refuses the directory')

  shop.isOpen = false
  await start(builds.at(-1)!)
  await lanes
  await assertMoneyMovedOnce(service, shop, providers)
  assert.equal(await service.stop('SIGTERM'), 0)
  await verify(builds.at(-1)!, path, DEFINITIONS)
  console.log(
    `nothing lost or doubled: ${shop.placed} orders, ${providers.ledger.size} charges, ${providers.refunds.size} refunds`,
  )
}

async function assertMoneyMovedOnce(service: OrderService, shop: Shop, providers: Providers): Promise<void> {
  assert.equal(shop.verdicts.size, shop.placed)
  for (const [orderId, verdict] of shop.verdicts) {
    assert.deepEqual((await service.get<OrderView>(`/orders/${orderId}`)).verdict, verdict)
    const isOwn = (one: { orderId: string }) => one.orderId === orderId
    const moved = [providers.ledger, providers.refunds].map(calls =>
      sumAmounts([...calls.values()].filter(isOwn)),
    )
    assert.deepEqual(
      [orderId, moved],
      [orderId, verdict.decision === 'reject' ? [0, 0] : [AMOUNT, REFUND.amount]],
    )
    const decisions = () =>
      [...providers.webhooks.values()].filter(one => isOwn(one) && one.type === 'DECIDED')
    await until(() => decisions()[0])
    assert.equal(decisions().length, 1, `the shop has got several decisions of the order ${orderId}`)
  }
  assert.deepEqual((await service.get('/dead-letters')).deadLetters, [])
  assert.deepEqual((await service.get('/problems')).problems, [])
}
