/** A stream of a team, with the plain NATS client that publishes to it, for tests of sources. */
import type { TestContext } from 'node:test'
import type { StreamConfig } from '@nats-io/jetstream'
import type { Api } from '#actors/contract/contract.ts'
import type { SourceView } from '#actors/contract/system.ts'
import type { Client } from '#runtime/index.ts'
import { connectionTo, jetstreamOf, managerOf } from './nats/nats-fixture.ts'
import { untilCostly } from './until.ts'

export async function rawStream(
  t: Pick<TestContext, 'after'>,
  servers: string,
  config: Partial<StreamConfig> = {},
) {
  const nc = await connectionTo(t, servers, { maxReconnectAttempts: -1, reconnectTimeWait: 50 })
  const [js, { streams }] = [jetstreamOf(nc), await managerOf(nc)]
  const create = () => streams.add({ name: 'ORDERS', subjects: ['orders.>'], ...config })
  await create()
  /** Resolves with the last sequence. */
  const publish = async (bodies: readonly (string | Uint8Array)[], subject = 'orders.raw'): Promise<number> =>
    (await Promise.all(bodies.map(body => js.publish(subject, body)))).at(-1)!.seq
  return { nc, js, streams, create, publish }
}

export function apiOf(client: Client): Api {
  return (client as Client & { api: Api }).api
}

/** Waits until the only source has these fields. */
export function sourceIs(client: Client, expected: Partial<SourceView>): Promise<SourceView> {
  let view: SourceView | undefined
  return untilCostly(
    async () => {
      view = (await apiOf(client).system()).sources?.[0]
      return Object.entries(expected).every(([field, value]) => Object(view)[field] === value)
        ? view
        : undefined
    },
    () => JSON.stringify(view),
  )
}
