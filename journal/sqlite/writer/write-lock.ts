/**
 * Waits for SQLite's write lock while another program holds it, as a SQL tool with an open transaction does.
 *
 * Where the writer must not wait, the write is refused as on a full disk: nothing was written, and its callers try again later.
 */
import { SetupError } from '#actors/errors/errors.ts'
import { type Connection, isLocked, withBusyTimeout } from '../../files/database.ts'

/**
 * The timeout of later tries for the lock. The first try has the connection's own timeout. Later ones are short, since
 * the main thread may begin to wait for this thread.
 */
const RETRY_MS = 100

export interface WriteLockDeps {
  readonly db: Connection
  /** Asked after each try. Default: no. */
  readonly mayWaitForLock?: () => boolean
  readonly notify: (report: { readonly kind: 'locked'; readonly reason: string }) => void
}

export class WriteLock {
  readonly #deps: WriteLockDeps
  /** Whether the last try found the lock held, also in an earlier call of `run`. The next try is then a short one. */
  #wasHeld = false

  constructor(deps: WriteLockDeps) {
    this.#deps = deps
  }

  /** @param transaction must take the lock before it does anything. @throws SetupError `JournalFull` */
  run<Result>(transaction: () => Result): Result {
    const { db, mayWaitForLock, notify } = this.#deps
    for (let tries = 1; ; tries++) {
      try {
        const result = this.#wasHeld ? withBusyTimeout(db, RETRY_MS, transaction) : transaction()
        this.#wasHeld = false
        return result
      } catch (error) {
        this.#wasHeld = isLocked(error)
        if (!this.#wasHeld) throw error
        const reason = `another program has a write transaction open on ${db.name}: roll it back, or close that program`
        if (mayWaitForLock?.() !== true)
          throw new SetupError('JournalFull', reason, { file: db.name, reason: 'SQLITE_BUSY' }, error)
        if (tries === 1) notify({ kind: 'locked', reason })
      }
    }
  }
}
