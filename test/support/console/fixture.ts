/** A running shop with its console, embedded or as a cluster. Tasks share it, so each changes only actors that it has started. */
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { TestContext } from 'node:test'
import { pino } from 'pino'
import type { Browser } from 'playwright-core'
import { startModelServer } from '#examples/agents/model-server.ts'
import { connect, createRuntime, type Runtime } from '#runtime/index.ts'
import { temporaryDirectory } from '../journal-files.ts'
import { serverFor } from '../nats/nats-fixture.ts'
import { testLimits } from '../timeouts.ts'
import { until, untilEqual } from '../until.ts'
import { refundScript, type Shop, shopOf } from './shop.ts'
import { Tab } from './tab.ts'

export interface Fixture extends Shop {
  readonly runtime: Runtime
  readonly isCluster: boolean
  readonly browser: Browser
  /** The console's page. */
  readonly url: string
  /** Opens a view, `#/find`, in a tab that is checked and closed when the test ends. */
  open(t: TestContext, link?: string): Promise<Tab>
  /** Starts orders whose charge fails until the customer is deleted from `failures`; resolves when all are retrying. */
  failingOrders(customer: string, keys: readonly string[], error?: Error): Promise<void>
}

/** Serves on a free port until the test ends, and returns the origin. */
export async function serve(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

export async function startFixture(t: TestContext, browser: Browser, isCluster = false): Promise<Fixture> {
  const model = await startModelServer(refundScript)
  const shop = shopOf(model.url)
  const actors = [shop.order, shop.shipment, shop.refunds, shop.newsletter]
  const { path, remove } = temporaryDirectory()
  const ends: (() => unknown)[] = [remove, () => model[Symbol.asyncDispose]()]
  t.after(async () => {
    for (const end of ends.reverse()) await end()
  })
  const servers = isCluster
    ? (await serverFor({ after: end => void ends.push(end as () => unknown) })).url
    : undefined
  const limits = { ...testLimits, ...(isCluster && { leaveMsMax: 100 }) }
  const runtime = await createRuntime({
    authorize: () => true,
    logger: pino({ level: 'silent' }),
    actors,
    path,
    limits,
    queues: { mail: { elsewhere: true } },
    cluster: servers === undefined ? undefined : { servers, shards: 3 },
  })
  ends.push(() => runtime.stop())
  const client =
    servers === undefined ? runtime : await connect({ authorize: () => true, actors, servers, limits })
  ends.push(() => client.close())
  const url = `${await serve(t, client.console)}/admin/console`
  const context = await browser.newContext()
  ends.push(() => context.close())
  const fixture: Fixture = {
    ...shop,
    runtime,
    isCluster,
    browser,
    url,
    open: (test, link = '') => Tab.open(test, context, `${url}${link}`),
    async failingOrders(customer, keys, error = gatewayError()) {
      shop.failures.set(customer, error)
      await Promise.all(
        keys.map((key, at) => runtime.actor(shop.order, key).start({ customer, total: 20 + at })),
      )
      const query = { retrying: true, where: { customer } }
      await until(async () => (await runtime.count(shop.order, query)) === keys.length || undefined)
    },
  }
  await populate(fixture)
  return fixture
}

function gatewayError(): Error {
  return Object.assign(new Error('the payment gateway responded with 503'), { name: 'GatewayError' })
}

/** `o-1` to `o-6` are paid, `o-7` and `o-8` in review, `o-9` to `o-11` retrying; `s-1` waits, `s-2` has failed; `case-1` awaits approval. */
async function populate({
  runtime,
  order,
  shipment,
  refunds,
  failures,
  failingOrders,
}: Fixture): Promise<void> {
  const totals = [80, 25, 140, 62, 310, 18, 740, 1200]
  for (const [at, total] of totals.entries())
    await runtime.actor(order, `o-${at + 1}`).start({ customer: ['ann', 'bob', 'cleo'][at % 3]!, total })
  await failingOrders('dana', ['o-9', 'o-10', 'o-11'])
  failures.set(
    'Nowhere 1',
    Object.assign(new Error('no carrier delivers to Nowhere 1'), { name: 'AddressUnknown' }),
  )
  await runtime.actor(shipment, 's-1').start({ address: 'Main Street 5' })
  await runtime.actor(shipment, 's-2').start({ address: 'Nowhere 1' })
  await runtime.actor(refunds, 'case-1').start({ prompt: 'The tea of order o-1 never came.' })
  const counts = () =>
    Promise.all([
      runtime.count(order, { state: 'paid' }),
      runtime.count(shipment, { status: 'error' }),
      runtime.count(refunds, { state: 'waiting' }),
    ])
  await untilEqual(async () => String(await counts()), '6,1,1')
}
