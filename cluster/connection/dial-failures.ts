/** Tells why a connection stays down, from the errors of its dials. */
import type { NatsConnection } from '@nats-io/transport-node'
import { messageOf } from './message-of.ts'

/** A dial of one server has failed. */
export class DialError extends Error {
  readonly server: string

  constructor(server: string, cause: unknown) {
    super(`${server}: ${describeCause(cause)}`, { cause })
    this.server = server
  }
}

/** Whether the server has refused the line with which a client logs in. A user's JWT is most of that line. */
export function isLoginTooLong(cause: unknown): boolean {
  return /maximum control line exceeded/i.test(messageOf(cause))
}

/** Whether a login has reached the server too late, which says nothing about the credentials. */
export function isLoginTooSlow(cause: unknown): boolean {
  return /authentication timeout/i.test(messageOf(cause))
}

/** A short text that is the same each time the cause occurs. */
export function describeCause(cause: unknown): string {
  if (cause === undefined) return 'the connection was closed'
  if (isLoginTooLong(cause))
    return (
      "the credentials are longer than the server's max_control_line. Raise that limit, " +
      "or move the permissions from the user's JWT to a scoped signing key of the account"
    )
  // The message of an error of OpenSSL has a thread's id and a source file, and `reason` has only the words.
  const { library, reason } = Object(cause)
  if (library !== undefined && typeof reason === 'string') return reason
  // Node.js advises --use-system-ca for an unknown authority, but that flag has no effect beside `tls.caFile`.
  return messageOf(cause).replace(/; if the root CA is installed locally.*/, '')
}

/** Collects the errors of a connection's dials, until the connection is closed. */
export class DialFailures {
  /** For each server, why its last dial in this outage has failed. */
  readonly #failures = new Map<string, string>()
  readonly #reported = new Set<string>()
  readonly #listeners: ((cause: string) => void)[] = []
  #downSinceMs: number | undefined

  /** @param quietMs an outage that ends sooner, such as a change of the server, is not reported to listeners */
  constructor(nc: NatsConnection, quietMs: number) {
    void this.#follow(nc, quietMs)
  }

  /** Why the servers cannot be reached. Undefined while connected, and until a dial has failed. */
  get cause(): string | undefined {
    return [...this.#failures.values()].sort().join('; ') || undefined
  }

  /**
   * Adds a listener for outages that last. It is called whenever a server fails in a way that is new in this outage.
   */
  onLastingOutage(listener: (cause: string) => void): void {
    this.#listeners.push(listener)
  }

  async #follow(nc: NatsConnection, quietMs: number): Promise<void> {
    for await (const status of nc.status()) {
      if (status.type === 'disconnect') this.#downSinceMs ??= performance.now()
      if (status.type === 'reconnect') this.#endOutage()
      if (status.type !== 'error' || !(status.error instanceof DialError)) continue
      this.#failures.set(status.error.server, status.error.message)
      if (performance.now() - (this.#downSinceMs ?? 0) >= quietMs) this.#report()
    }
  }

  #report(): void {
    const failures = [...this.#failures.values()]
    if (failures.every(failure => this.#reported.has(failure))) return
    for (const failure of failures) this.#reported.add(failure)
    for (const listener of this.#listeners) listener(this.cause!)
  }

  #endOutage(): void {
    this.#downSinceMs = undefined
    this.#failures.clear()
    this.#reported.clear()
  }
}

/** Logs the cause of an outage that lasts. @param label the name under which the servers list the connection */
export function logOutages(
  failures: DialFailures,
  label: string,
  logger: { warn(fields: object, message: string): void },
): void {
  failures.onLastingOutage(cause =>
    logger.warn({ connection: label, cause }, 'a connection to NATS stays down'),
  )
}
