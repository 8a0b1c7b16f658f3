/**
 * Explains why the servers refuse a new consumer. The limit may be the account's, the stream's own, or the default that
 * NATS 2.15 and later apply if neither names one. The servers' error is the same in all three cases.
 */
import { JetStreamApiError, type JetStreamManager } from '@nats-io/jetstream'

/** The limit that a new stream names, in place of the servers' default. Each listener to an actor takes a consumer. */
export const STREAM_CONSUMERS_MAX = 1_000_000

/** JetStream's error code for "maximum consumers limit reached". */
const CONSUMER_LIMIT = 10_026

export class ConsumerLimitError extends Error {
  constructor(stream: string, advice: string, cause: unknown) {
    super(
      `maximum consumers limit reached on stream ${stream}: ${advice}, ` +
        'or wait until the consumers of killed processes have expired',
      { cause },
    )
  }
}

export function isConsumerLimit(error: unknown): boolean {
  return error instanceof JetStreamApiError && error.code === CONSUMER_LIMIT
}

/** Asks the servers which limit was reached, and returns an error that says how to raise it. Never rejects. */
export async function consumerLimitError(
  jsm: JetStreamManager,
  stream: string,
  cause: unknown,
): Promise<ConsumerLimitError> {
  const advice = await adviceFor(jsm, stream).catch(
    () => 'raise max_consumers of the stream or of the NATS account',
  )
  return new ConsumerLimitError(stream, advice, cause)
}

async function adviceFor(jsm: JetStreamManager, stream: string): Promise<string> {
  const [account, { config }] = await Promise.all([jsm.getAccountInfo(), jsm.streams.info(stream)])
  const { limits } = account.tiers?.[`R${config.num_replicas}`] ?? account
  const ofAccount = limitOf(limits.max_consumers)
  const ofStream = limitOf(config.max_consumers)
  if (Number.isFinite(ofAccount) && ofAccount <= ofStream)
    return `raise the NATS account's max_consumers, which is ${ofAccount}`
  const found = Number.isFinite(ofStream)
    ? `the stream's own max_consumers is ${ofStream}`
    : "the stream has no max_consumers of its own, so the servers' default applies (normally 1,000)"
  const raised = Math.min(ofAccount, Math.max(STREAM_CONSUMERS_MAX, 2 * config.max_consumers))
  return `${found}. Raise it with 'nats stream edit ${stream} --max-consumers ${raised}'`
}

/** In NATS, a limit that is not positive means that there is none. */
function limitOf(setting: number): number {
  return setting > 0 ? setting : Number.POSITIVE_INFINITY
}
