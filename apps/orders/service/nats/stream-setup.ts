/** Adds streams for the service's subjects that have none. A stream that exists stays as it is. */
import { JetStreamApiError } from '@nats-io/jetstream'
import { type NatsConnection, nanos } from '@nats-io/transport-node'
import { dayMs, hourMs } from '../../actors/common/time.ts'
import type { Settings } from '../settings.ts'
import { request, streamsOf } from './stream-requests.ts'

export interface FoundStreams {
  /** The name of the stream that has the shop's messages. */
  readonly input: string
  readonly hasAfterSale: boolean
}

export const afterSaleSubject = 'orders.after-sale'

/**
 * A busy shop may shorten the duplicate window to save the servers' memory. Only a window below this gets a warning.
 */
const shortWindowMs = hourMs
const notClusteredCode = 10074

/**
 * @param published the subjects to which the service publishes the entries of orders
 * @throws an error that says what to change
 */
export async function setUpStreams(
  nats: NatsConnection,
  { ORDERS_SUBJECT, REPLICAS, PERDURE_NATS_DOMAIN }: Settings,
  published: string[],
): Promise<FoundStreams> {
  const streams = await streamsOf(nats, PERDURE_NATS_DOMAIN)
  const streamOf = async (subject: string): Promise<string | undefined> =>
    (await request('list the streams', () => streams.names(subject).next()))[0]
  const add = async (name: string, subjects: string[]): Promise<string> => {
    const times = { max_age: nanos(30 * dayMs), duplicate_window: nanos(dayMs) }
    const addWith = (replicas: number) => streams.add({ name, subjects, num_replicas: replicas, ...times })
    await request(`add the stream ${name} for ${subjects.join(', ')}`, () =>
      addWith(REPLICAS ?? (nats.info?.cluster === undefined ? 1 : 3)).catch((error: unknown) => {
        // A leaf node names a cluster even if its JetStream is a single server.
        const isSingleServer = error instanceof JetStreamApiError && error.code === notClusteredCode
        if (REPLICAS === undefined && isSingleServer) return addWith(1)
        throw error
      }),
    )
    return name
  }
  const checkOutput = async (name: string): Promise<void> => {
    for (const subject of published)
      if (!(await streamOf(subject)))
        throw new Error(`no stream has the subject ${subject}: add it to ${name}`)
    const { config } = await request(`describe the stream ${name}`, () => streams.info(name))
    if (config.duplicate_window < nanos(shortWindowMs))
      console.warn(
        `A decision may be stored twice after downtime: nats stream edit ${name} --dupe-window 24h`,
      )
  }

  const input = (await streamOf(ORDERS_SUBJECT)) ?? (await add('ORDERS', [ORDERS_SUBJECT]))
  const output = await streamOf('orders.decisions')
  // A stream that was just added needs no check, and may not be listed yet.
  if (output === undefined) await add('ORDERS_OUT', published)
  else await checkOutput(output)
  // The after-sale subject gets a stream of its own, and a failure to add it does not stop the service. The streams and
  // permissions of a shop that is already running may lack this subject.
  const afterSale =
    (await streamOf(afterSaleSubject)) ??
    (await add('ORDERS_AFTER_SALE', [afterSaleSubject]).catch(error =>
      console.warn(`Refunds and chargebacks are not published: ${error.message}`),
    ))
  return { input, hasAfterSale: afterSale !== undefined }
}
