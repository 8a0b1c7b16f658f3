/** Adds streams for the service's subjects that have none. A stream that exists stays as it is. */
import { jetstreamManager } from '@nats-io/jetstream'
import { type NatsConnection, nanos } from '@nats-io/transport-node'
import type { Settings } from './settings.js'

const dayMs = 86_400_000

export interface FoundStreams {
  /** The name of the stream that has the shop's messages. */
  readonly input: string
  readonly hasAfterSale: boolean
}

export const afterSaleSubject = 'orders.after-sale'

/** @throws an error that says what to change */
export async function setUpStreams(
  nats: NatsConnection,
  { ORDERS_SUBJECT, REPLICAS }: Settings,
  published: string[],
): Promise<FoundStreams> {
  const { streams } = await jetstreamManager(nats, { timeout: 20_000 }).catch(refused('use JetStream'))
  const streamOf = async (subject: string): Promise<string | undefined> =>
    (await streams.names(subject).next().catch(refused('list the streams')))[0]
  const add = async (name: string, subjects: string[]): Promise<string> => {
    const times = { max_age: nanos(30 * dayMs), duplicate_window: nanos(dayMs) }
    await streams
      .add({ name, subjects, num_replicas: REPLICAS, ...times })
      .catch(refused(`add the stream ${name} for ${subjects.join(', ')}`))
    return name
  }

  const input = (await streamOf(ORDERS_SUBJECT)) ?? (await add('ORDERS', [ORDERS_SUBJECT]))
  const output = (await streamOf('orders.decisions')) ?? (await add('ORDERS_OUT', published))
  for (const subject of published)
    if (!(await streamOf(subject)))
      throw new Error(`no stream has the subject ${subject}: add it to ${output}`)
  const { config } = await streams.info(output).catch(refused(`describe the stream ${output}`))
  if (config.duplicate_window < nanos(dayMs))
    console.warn(
      `A decision may be stored twice after downtime: nats stream edit ${output} --dupe-window 24h`,
    )
  // A stream of its own, and no reason to stop: the streams and permissions of a running shop may lack this subject.
  const afterSale =
    (await streamOf(afterSaleSubject)) ??
    (await add('ORDERS_AFTER_SALE', [afterSaleSubject]).catch(error =>
      console.warn(`Refunds and chargebacks are not published: ${error.message}`),
    ))
  return { input, hasAfterSale: afterSale !== undefined }
}

function refused(action: string): (error: Error) => never {
  return error => {
    throw new Error(`cannot ${action}: ${error.message}. ${adviceFor(error)}`)
  }
}

function adviceFor({ message }: Error): string {
  if (/permissions violation/i.test(message)) return "Allow that subject for the service's user"
  if (/not enabled|no responders/i.test(message))
    return 'Start nats-server with -js, and enable JetStream for the account'
  if (/replicas|peers/i.test(message))
    return 'Set REPLICAS to at most the number of NATS servers that are running'
  if (/name already in use/i.test(message)) return 'Add the subjects to that stream, with `nats stream edit`'
  if (/overlap/i.test(message)) return 'Another stream has some of these subjects: add the others to it'
  if (/timeout|unavailable/i.test(message)) return 'Check that a majority of the NATS servers is running'
  return "Add it yourself within the account's limits, with `nats stream add`: the service uses any stream that has its subjects"
}
