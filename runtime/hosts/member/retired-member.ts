/**
 * `perdure backup --retire` makes a cluster's last backup before a move, and closes its streams to new messages. A
 * member of such a **retired** cluster refuses to end its pause, and does not wait for commits when it stops. It goes
 * on running, since the last backup needs its journals.
 */
import { UnavailableError } from '#actors/errors/errors.js'
import { repeat } from '#actors/ports/timers.js'
import {
  type ClusterConnection,
  type ClusterDeps,
  isClosed,
  type LongDisconnect,
  retiredMessage,
  streamInfo,
  watchDisconnect,
} from '#cluster/index.js'

/** Whether a retirement has closed the stream. It is false if the servers do not answer. */
async function findsClosed(connection: ClusterConnection, stream: string): Promise<boolean> {
  const info = await streamInfo(connection, stream).catch(() => undefined)
  return typeof info === 'object' && isClosed(info)
}

/** Refuses to resume a retired cluster. @throws UnavailableError */
export async function assertMayResume({ connection, layout: { names } }: ClusterDeps): Promise<void> {
  if (await findsClosed(connection, names.commandsStream))
    throw new UnavailableError(retiredMessage(names), undefined, false)
}

/**
 * Like `watchDisconnect`, but a closed log counts as an outage at once, since a stopping member would wait for its
 * commits in vain.
 */
export function watchLogOutage(
  { connection, layout, clock, limits }: ClusterDeps,
  ms: number,
): LongDisconnect {
  const disconnect = watchDisconnect(connection, clock, ms)
  let isLogClosed = false
  let stopChecking = (): void => {}
  const closed = new Promise<void>(resolve => {
    const check = async (): Promise<void> => {
      if (!(await findsClosed(connection, layout.names.journalStream))) return
      isLogClosed = true
      resolve()
    }
    stopChecking = repeat(clock, limits.streamsCheckMs, check)
    void check()
  })
  return {
    lasted: Promise.race([disconnect.lasted, closed]),
    get hasLasted() {
      return disconnect.hasLasted || isLogClosed
    },
    cancel() {
      disconnect.cancel()
      stopChecking()
    },
  }
}
