/** Retires a cluster: pauses it, waits for its attempts, closes its streams, and backs it up. Also undoes that. */
import type { Api } from '#actors/contract/contract.ts'
import type { Pause } from '#actors/contract/views.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { sourcesIn } from '#actors/model/source.ts'
import type { Journal } from '#actors/ports/journal.ts'
import {
  assertRestoreComplete,
  ClusterMetadata,
  OperatorSettings,
  Reservation,
  readTables,
  StreamGates,
  writeClusterPause,
} from '#cluster/index.ts'
import { waitForServers } from '#runtime/api/nats/connect-cluster.ts'
import { endsOrderly } from '#runtime/core/engine/index.ts'
import { readAcceptedHistories } from '../member/doctor/history-findings.ts'
import { type BackupDeps, backupCluster } from './cluster-backup.ts'
import type { Move } from './move-file.ts'
import { PendingDeadlines } from './pending-deadlines.ts'
import { type CompleteBackup, MOVE_REASON, type Original, retire, revokeMove } from './retire.ts'

interface ClusterRetireDeps extends BackupDeps {
  readonly api: Pick<Api, 'pause'>
  /** How long to wait for running attempts. */
  readonly timeoutMs: number | undefined
}

/** @throws UnavailableError if attempts remain, the pause was lifted or history is missing; as `backupCluster` */
export function retireCluster(to: string, deps: ClusterRetireDeps): Promise<Move> {
  return whileReserved(deps, async reservation => {
    const cluster = new RetiringCluster(to, reservation, deps)
    try {
      return await retire(cluster, to, deps)
    } catch (error) {
      if (await cluster.isOnlyPaused().catch(() => false))
        deps.warn(
          'the cluster is not retired, but stays paused',
          "repeat this command, or run 'perdure resume'",
        )
      throw error
    }
  })
}

/** Opens a retired cluster again, and leaves it paused. Returns false if it was not retired. */
export function unretireCluster(deps: BackupDeps): Promise<boolean> {
  const { connection, layout, clock } = deps
  const gates = new StreamGates(connection, layout.names)
  return whileReserved(deps, async () => {
    const { isRetired, isLogClosed, runId } = await waitForServers(deps, () => gates.read())
    if (!isRetired && !isLogClosed) return false
    if (runId !== undefined) revokeMove(runId, deps)
    const settings = new OperatorSettings({ connection, names: layout.names })
    await waitForServers(deps, async () => {
      await writeClusterPause(settings, { since: clock.now(), reason: MOVE_REASON }, clock.now())
      // If this is killed midway, the last backup must no longer count as complete. So the stream first loses the id of
      // the run that has made that backup, and stays closed under an empty id.
      await gates.closeCommands('')
      await gates.open()
    })
    return true
  })
}

async function whileReserved<Result>(
  deps: BackupDeps,
  work: (reservation: Reservation) => Promise<Result>,
): Promise<Result> {
  const { connection, layout, clock, signal, onProgress } = deps
  const metadata = new ClusterMetadata(connection, layout.names)
  await waitForServers(deps, () => assertRestoreComplete(metadata, layout.names.name))
  const reservation = await Reservation.takeWhenFree(metadata, clock, () => {
    signal.throwIfAborted()
    onProgress('waiting for another backup to end, or to expire if it was killed')
  })
  try {
    return await work(reservation)
  } finally {
    await reservation
      .release()
      .catch((error: unknown) =>
        deps.warn('could not release the reservation, which expires by itself', error),
      )
  }
}

class RetiringCluster implements Original {
  readonly #to: string
  readonly #reservation: Reservation
  readonly #deps: ClusterRetireDeps
  readonly #gates: StreamGates

  constructor(to: string, reservation: Reservation, deps: ClusterRetireDeps) {
    this.#to = to
    this.#reservation = reservation
    this.#deps = deps
    this.#gates = new StreamGates(deps.connection, deps.layout.names)
  }

  async retiredBy(): Promise<string | undefined> {
    // If `unretireCluster` was killed midway, the cluster is retired without a run's id.
    const { isRetired, runId = '' } = await this.#retry(() => this.#gates.read())
    return isRetired ? runId : undefined
  }

  /** Returns when the cluster's pause began. A cluster is paused before it is closed, and stays paused. */
  async idleSince(): Promise<number | undefined> {
    return (await this.#readPause())?.since
  }

  async isOnlyPaused(): Promise<boolean> {
    return !(await this.#gates.read()).isRetired && (await this.#readPause())?.reason === MOVE_REASON
  }

  reopen(): Promise<void> {
    return this.#change(() => this.#gates.open())
  }

  async closeAndBackUp(runId: string, complete: CompleteBackup): Promise<void> {
    const accepted = await this.#retry(() => readAcceptedHistories(this.#deps))
    const deadlines = new PendingDeadlines()
    const sources: string[] = []
    await backupCluster(this.#to, this.#deps, {
      reservation: this.#reservation,
      inspect(shard, journal) {
        assertMovable(shard, journal, accepted?.[shard])
        deadlines.addJournal(journal)
        // A source with `isRestored` still waits for an operator after an earlier restore, and keeps waiting.
        for (const [name, { isRestored }] of sourcesIn(journal.taken())) if (!isRestored) sources.push(name)
      },
      around: async (unfinished, backUp) => {
        const pause = await this.#close(runId)
        const before = await this.#retry(() => this.#gates.read())
        const report = await backUp()
        await this.#assertPaused(pause)
        await this.#assertUnchanged(runId, before.lastCommand)
        complete(unfinished, { sources, pause, deadlines: deadlines.list(), warnings: report.warnings })
        return report
      },
    })
  }

  /** Pauses the cluster, waits for its attempts, and closes its streams. Returns the pause. */
  async #close(runId: string): Promise<Pause> {
    const { isRetired, isLogClosed } = await this.#retry(() => this.#gates.read())
    // The attempts must end before the command stream closes, since consumers report the end of their work by commands.
    if (!isRetired) await this.#drain()
    const pause = await this.#assertPaused()
    await this.#change(() => this.#gates.closeCommands(runId))
    // The cluster is drained once more, so that the senders of the last commands get their replies.
    if (!isLogClosed) await this.#drain()
    await this.#change(() => this.#gates.closeLog())
    return this.#assertPaused(pause)
  }

  async #drain(): Promise<void> {
    const { api, timeoutMs, signal, onProgress } = this.#deps
    onProgress('waiting for running attempts')
    const { running } = await this.#retry(() => api.pause({ reason: MOVE_REASON, timeoutMs }))
    signal.throwIfAborted()
    if (running > 0)
      throw new UnavailableError(`${running} attempt(s) have not ended: wait longer with --timeout`)
  }

  /**
   * Returns the cluster's pause. Throws if there is none, or if the `expected` pause was lifted and another has begun.
   */
  async #assertPaused(expected?: Pause): Promise<Pause> {
    const pause = await this.#readPause()
    if (pause === undefined || pause.since !== (expected ?? pause).since)
      throw new UnavailableError('the cluster was resumed during its retirement')
    return pause
  }

  async #assertUnchanged(runId: string, lastCommand: number): Promise<void> {
    await this.#retry(() => this.#reservation.confirm())
    const state = await this.#retry(() => this.#gates.read())
    if (state.runId !== runId || !state.isLogClosed)
      throw new UnavailableError('another process has changed the streams during the retirement')
    // A command may have been on its way to the replicas when its stream was closed.
    if (state.lastCommand !== lastCommand)
      throw new UnavailableError('a command was stored late, and may not be in the backup')
  }

  async #readPause(): Promise<Pause | undefined> {
    const { connection, layout, clock } = this.#deps
    return (await this.#retry(() => readTables(connection, layout, () => clock.now()))).pause
  }

  #change(update: () => Promise<void>): Promise<void> {
    return this.#retry(() => this.#reservation.confirm().then(update))
  }

  #retry<Result>(request: () => Promise<Result>): Promise<Result> {
    return waitForServers(this.#deps, request)
  }
}

/**
 * Refuses a shard whose move would lose running attempts or history.
 * @param acceptedFrom the position before which an operator has accepted the loss of the history; 1 accepts no loss
 */
function assertMovable(shard: number, journal: Journal, acceptedFrom = 1): void {
  if (!endsOrderly(journal))
    throw new UnavailableError(`shard ${shard} may have run attempts when its log was closed`)
  if (journal.historyFrom > acceptedFrom)
    throw new UnavailableError(
      `no running member has sent the history of shard ${shard} before position ${journal.historyFrom}: ` +
        "start one that has it, or run 'perdure accept-history-loss'",
    )
}
