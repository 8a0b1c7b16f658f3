/**
 * `perdure backup --retire` makes a cluster's last backup before a move, and closes its streams to new messages. A
 * member of such a **retired** cluster refuses to end its pause, and does not wait for commits when it stops. It goes
 * on running, since the last backup needs its journals.
 */
import { UnavailableError } from '#actors/errors/errors.ts'
import { repeat } from '#actors/ports/timers.ts'
import {
  type ClusterConnection,
  type ClusterDeps,
  isClosed,
  retiredMessage,
  streamInfo,
} from '#cluster/index.ts'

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

export interface LogOutage {
  /** Resolves once the outage has lasted. */
  readonly lasted: Promise<void>
  hasLasted: boolean
  /** Stops watching. */
  cancel(): void
}

/**
 * Detects a disconnect that lasts longer than `ms`. A closed log counts as such an outage at once, since a stopping
 * member would wait for its commits in vain.
 */
export function watchLogOutage({ connection, layout, clock, limits }: ClusterDeps, ms: number): LogOutage {
  const { promise: lasted, resolve } = Promise.withResolvers<void>()
  const noteLasted = (): void => {
    outage.hasLasted = true
    resolve()
  }
  let stopWaiting = (): void => {}
  const checkConnection = (): void => {
    stopWaiting()
    stopWaiting = connection.isConnected ? () => {} : clock.after(ms, noteLasted)
  }
  const checkLog = async (): Promise<void> => {
    if (await findsClosed(connection, layout.names.journalStream)) noteLasted()
  }
  const stopListening = connection.onChange(checkConnection)
  const stopChecking = repeat(clock, limits.streamsCheckMs, checkLog)
  const outage: LogOutage = {
    lasted,
    hasLasted: false,
    cancel() {
      stopWaiting()
      stopListening()
      stopChecking()
    },
  }
  checkConnection()
  void checkLog()
  return outage
}
