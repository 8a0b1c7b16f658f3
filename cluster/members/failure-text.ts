/** Describes a failed request to the buckets of a running cluster. */
import { RequestError } from '@nats-io/transport-node'

/** The NATS client reports every request without a responder as "jetstream is not enabled", also during an election. */
export function failureText(error: unknown): string {
  return error instanceof Error && error.cause instanceof RequestError && error.cause.isNoResponders()
    ? 'no NATS server serves the bucket now, as during the election of a leader'
    : String(error)
}
