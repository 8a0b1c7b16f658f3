/** Retires the data directory of a stopped runtime, and undoes that. */
import { SetupError, UnavailableError } from '#actors/errors/errors.ts'
import { sourcesIn } from '#actors/model/source.ts'
import {
  assertNotHeldElsewhere,
  backupJournal,
  type Holder,
  lockedError,
  lockedSessions,
  lockJournals,
  openJournal,
} from '#journal/index.ts'
import { readPause, writePause } from '#runtime/core/shard/pause-file.ts'
import { readRetiredAt, readRetiredBy, writeRetiredBy } from '#runtime/core/shard/retired-file.ts'
import { sourceMarker } from '#runtime/core/shard/source-marker.ts'
import type { Move } from './move-file.ts'
import { PendingDeadlines } from './pending-deadlines.ts'
import type { RebuildDeps } from './rebuild.ts'
import { MOVE_REASON, type Original, type RetireDeps, retire, revokeMove } from './retire.ts'

/** @throws SetupError `DirectoryHeld` while a runtime runs; as `backupJournal` */
export function retireDirectory(path: string, to: string, deps: RebuildDeps & RetireDeps): Promise<Move> {
  const original: Original = {
    retiredBy: async () => readRetiredBy(path),
    idleSince: async () => readRetiredAt(path),
    async closeAndBackUp(runId, complete) {
      if (lockedSessions(path).length > 0)
        throw new UnavailableError(`a former runtime of ${path} still runs attempts: wait until it has ended`)
      const facts = readFacts(path)
      await backupJournal(path, to, {
        signal: deps.signal,
        // The directory is marked as retired only now. Until then, its lock keeps runtimes away.
        async amend(unfinished) {
          writeRetiredBy(path, runId)
          complete(unfinished, facts)
        },
      })
    },
    reopen: async () => writeRetiredBy(path, undefined),
  }
  return whileLocked(path, deps.holder, () => retire(original, to, deps))
}

/** Opens a retired data directory again, and leaves it paused. Returns false if it was not retired. */
export async function unretireDirectory(path: string, deps: RebuildDeps & RetireDeps): Promise<boolean> {
  const runId = readRetiredBy(path)
  if (runId === undefined) return false
  return whileLocked(path, deps.holder, async () => {
    revokeMove(runId, deps)
    writePause(path, { since: deps.clock.now(), reason: MOVE_REASON })
    writeRetiredBy(path, undefined)
    return true
  })
}

function readFacts(path: string): Omit<Move, 'runId'> {
  using journal = openJournal({ path, readOnly: true })
  if (journal.logPosition !== undefined)
    throw new SetupError('InvalidDefinition', `${path} is one shard of a cluster: retire it with --nats`, {
      path,
    })
  const deadlines = new PendingDeadlines()
  deadlines.addJournal(journal)
  // A source goes on after the move only if it has run in this very directory, which its marker file shows, and does
  // not still wait for an operator after an earlier restore.
  const sources = [...sourcesIn(journal.taken())]
    .filter(([name, { isRestored }]) => !isRestored && sourceMarker(path, name).exists())
    .map(([name]) => name)
  return { sources, pause: readPause(path), deadlines: deadlines.list(), warnings: [] }
}

async function whileLocked<Result>(
  path: string,
  holder: Holder,
  work: () => Promise<Result>,
): Promise<Result> {
  await assertNotHeldElsewhere(path)
  const held = lockedError(path, 'stop that process, and repeat this command')
  if (held !== undefined) throw held
  const lock = lockJournals(path, holder)
  try {
    return await work()
  } finally {
    // No runtime has stopped here, so the next runtime must still learn whether the last one was killed.
    lock.release(false)
  }
}
