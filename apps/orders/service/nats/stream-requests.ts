/**
 * Requests to JetStream during the service's start. Members may start together, and NATS lists a stream before it is
 * ready. Until then, a request about that stream may get "stream not found" or no reply, so such requests are retried.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { JetStreamApiCodes, JetStreamApiError, jetstreamManager, type StreamAPI } from '@nats-io/jetstream'
import { type NatsConnection, TimeoutError } from '@nats-io/transport-node'

const timeoutMs = 5_000
const retryForMs = 20_000
const retryDelayMs = 250
/** Servers that have just started reply with 10005 (a peer is missing), or with 10008 or 10009 (no leader yet). */
const transientCodes: readonly number[] = [JetStreamApiCodes.StreamNotFound, 10005, 10008, 10009]

export async function streamsOf(nats: NatsConnection, domain: string | undefined): Promise<StreamAPI> {
  return (await request('use JetStream', () => jetstreamManager(nats, { domain, timeout: timeoutMs })))
    .streams
}

/**
 * @param send must be idempotent
 * @throws an error that names the action, and says what to change
 */
export async function request<Result>(action: string, send: () => Promise<Result>): Promise<Result> {
  const deadline = performance.now() + retryForMs
  for (;;) {
    try {
      return await send()
    } catch (error) {
      const { message } = error as Error
      if (!isTransient(error) || performance.now() >= deadline)
        throw new Error(`cannot ${action}: ${message}. ${adviceFor(message)}`)
      await sleep(retryDelayMs)
    }
  }
}

function isTransient(error: unknown): boolean {
  return error instanceof JetStreamApiError
    ? transientCodes.includes(error.code)
    : error instanceof TimeoutError
}

function adviceFor(message: string): string {
  if (/permissions violation/i.test(message)) return "Allow that subject for the service's user"
  if (/not enabled|no responders/i.test(message))
    return 'Start nats-server with -js, and enable JetStream for the account. Behind a leaf node, set PERDURE_NATS_DOMAIN'
  if (/replicas|peers/i.test(message))
    return 'Set REPLICAS to at most the number of NATS servers that are running'
  if (/name already in use/i.test(message)) return 'Add the subjects to that stream, with `nats stream edit`'
  if (/overlap/i.test(message)) return 'Another stream has some of these subjects: add the others to it'
  if (/not found/i.test(message)) return 'Check the stream with `nats stream info`, and start again'
  if (/timeout|unavailable|offline/i.test(message))
    return 'Check that a majority of the NATS servers is running'
  return "Add it yourself within the account's limits, with `nats stream add`: the service uses any stream that has its subjects"
}
