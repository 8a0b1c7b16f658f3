/**
 * Opens a journal without a running runtime. Loaded only when needed, since a command that reaches a runtime starts faster
 * without it.
 */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { callerOf } from '#actors/contract/command-verbs.ts'
import type { Api } from '#actors/contract/contract.ts'
import { InvalidEventError, SetupError, UnavailableError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { type Address, parentOf } from '#actors/model/address.ts'
import type { Caller } from '#actors/model/caller.ts'
import type { Operation } from '#actors/model/command.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { assertNotHeldElsewhere, openJournal, writePrivateFile } from '#journal/index.ts'
import { runningHolder } from '#runtime/api/control/socket-path.ts'
import { offlineApi } from '#runtime/api/verbs/offline-api.ts'
import { requestedPause } from '#runtime/api/verbs/pause-verbs.ts'
import { thisProcess } from '#runtime/compose.ts'
import { Bindings, bindHistories, pauseRecord } from '#runtime/core/engine/index.ts'
import { admitReason } from '#runtime/core/handle/admission.ts'
import { assertNoEarlierHold } from '#runtime/core/shard/format-hold.ts'
import { commitOffline, commitOperation, eraseOffline } from '#runtime/core/shard/offline-operations.ts'
import { pauseIfBackup, readPause, writePause } from '#runtime/core/shard/pause-file.ts'
import { assertNotRetired } from '#runtime/core/shard/retired-file.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { packageVersion } from '#runtime/core/util/package-version.ts'
import { builtInDefinitions, offlineFeatures } from '#runtime/features/built-in.ts'
import { definitionsOf } from '../input/definitions.ts'
import { printError } from '../output/output.ts'

/**
 * Calls `use` with an API over the journal, and returns its result. `actors` may name a module with the definitions.
 */
export async function withJournal<Result>(
  path: string,
  actors: string | undefined,
  clock: Clock,
  use: (api: Api) => Promise<Result>,
): Promise<Result> {
  const bindings = actors === undefined ? undefined : await bindingsOf(actors)
  await assertNotHeldElsewhere(path)
  using journal = openReadOnly(path, clock)
  if (bindings !== undefined) bindHistories(bindings, journal)
  const perdure = packageVersion()
  const holderPid = runningHolder(path)?.pid
  const reads = offlineApi({ journal, path, clock, limits, perdure, bindings, holderPid })
  return await use(holderPid === undefined ? { ...reads, ...offlineWrites(path, clock, journal) } : reads)
}

/** The definitions of a module, and the built-in ones. @throws SetupError */
export async function bindingsOf(module: string): Promise<Bindings> {
  return new Bindings(await definitionsOf(module), { builtIn: builtInDefinitions() })
}

/** The verbs that change a journal without a runtime. */
function offlineWrites(path: string, clock: Clock, reader: Journal): Partial<Api> {
  // A rewrite replaces the journal's file, so the reader must close it first.
  const rewrite = <Result>(use: (journal: Journal) => Promise<Result>) => {
    reader.close()
    return withLockedJournal(path, clock, use)
  }
  const commit = async (target: Address, operation: Operation, caller: Caller | undefined) => {
    if (parentOf(target) !== undefined)
      throw new InvalidEventError(target, 'a root actor: its children are included', 'the address of a child')
    const command = {
      kind: 'operator',
      commandId: mintCommandId(),
      target,
      order: operation,
      ...(caller && { caller }),
    } as const
    return withLockedJournal(path, clock, journal => commitOperation(command, { journal, clock, limits }))
  }
  // A failure to write the audit log is only a warning. The pause is stored in a file of its own, and must work while
  // nothing can be committed.
  const audit = (operation: 'pause' | 'resume', caller: Caller | undefined, journal: Journal) =>
    commitOffline({ audit: [pauseRecord(operation, caller, clock.now())] }, { journal, clock, limits }).catch(
      ({ message }: Error) => printError(`warning: the audit log lacks this '${operation}': ${message}`),
    )
  return {
    quarantine: async ({ address, reason, caller }) =>
      commit(address, { type: 'quarantine', reason: admitReason(address, reason, limits) }, caller),
    erase: request =>
      rewrite(journal =>
        eraseOffline(request.address, { journal, clock, limits, ...offlineFeatures() }, callerOf(request)),
      ),
    compact: () => rewrite(journal => journal.compact()),
    pause: (request = {}) =>
      withLockedJournal(path, clock, async journal => {
        writePause(path, requestedPause(request, clock.now(), limits))
        await audit('pause', callerOf(request), journal)
        return { running: 0 }
      }),
    resume: (request = {}) =>
      withLockedJournal(path, clock, async journal => {
        const wasPaused = readPause(path) !== undefined
        writePause(path, undefined)
        await audit('resume', callerOf(request), journal)
        return { wasPaused }
      }),
    async release(request) {
      if (request.drop === true)
        throw new UnavailableError(
          'a command can be dropped only while a runtime is running',
          request.address,
          false,
        )
      return commit(request.address, { type: 'release' }, callerOf(request))
    },
  }
}

/** Returns the result of `use` for the journal opened for writing. @throws SetupError `DirectoryHeld` */
async function withLockedJournal<Result>(
  path: string,
  clock: Clock,
  use: (journal: Journal) => Promise<Result>,
): Promise<Result> {
  assertNotRetired(path)
  const holderFile = join(path, 'holder.json')
  const killedHolder = existsSync(holderFile) ? readFileSync(holderFile) : undefined
  const journal = openJournal({
    path,
    ownThread: true,
    holder: { ...thisProcess(), since: clock.now() },
    beforeMigration: earlier => assertNoEarlierHold(path, earlier),
  })
  try {
    if (journal.logPosition === undefined) {
      pauseIfBackup(path, journal, clock.now())
      return await use(journal)
    }
    const why = `${path} is a copy of a cluster's log and cannot be changed directly: use --nats to send the command to the cluster`
    throw new UnavailableError(why, undefined, false)
  } finally {
    journal.close()
    // The holder file of a killed runtime is put back, because the next runtime learns of the kill from it.
    if (killedHolder !== undefined && !existsSync(holderFile)) writePrivateFile(holderFile, killedHolder)
  }
}

/** Opens a journal for reading, whether a runtime is running or not. @throws SetupError */
export function openReadOnly(path: string, clock?: Clock) {
  try {
    const onBackupNotNoted = ({ message }: Error): void =>
      printError(`warning: the backup is complete, but the metrics do not show it: ${message}`)
    return openJournal({ path, readOnly: true, clock, onBackupNotNoted })
  } catch (error) {
    if (!(error instanceof SetupError) || error.code !== 'JournalMissing') throw error
    if (existsSync(path) && !statSync(path).isDirectory())
      throw new SetupError(
        'JournalMissing',
        `${path} is a file: name the data directory, which contains journal.db`,
        error.details,
      )
    const shard = existsSync(path) ? readdirSync(path).find(name => /^shard-\d+$/.test(name)) : undefined
    if (shard !== undefined)
      throw new SetupError(
        'JournalMissing',
        `${path} is the directory of a cluster's member or backup: name one of its shards, such as ${join(path, shard)}`,
        error.details,
      )
    throw new SetupError(
      'JournalMissing',
      `${error.message}: name the data directory with --path or PERDURE_PATH, or make one with 'perdure run <module> --path ${path}'`,
      error.details,
    )
  }
}
