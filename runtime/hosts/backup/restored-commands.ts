/**
 * Applies the commands that a cluster had acknowledged, but not yet applied, when it was backed up. A restore into a
 * data directory leaves them in a file, since only a runtime can validate and apply them. The runtime does so before it
 * accepts new commands. It reads the file like a stream: each commit stores how far it has come, so every command is
 * applied once.
 */
import { existsSync, rmSync } from 'node:fs'
import { encodedLength } from '#actors/codec/codec.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { InboxPosition } from '#actors/model/commit.ts'
import { journalFiles } from '#journal/index.ts'
import type { EmbeddedRuntime } from '../embedded/embedded-runtime.ts'
import { checkCommand } from '../member/shards/inbox.ts'
import type { SavedCommand } from './backup-format.ts'
import { readValues } from './value-file.ts'

/** What is delivered before a commit is awaited. */
const COMMANDS_AT_ONCE = 1_000
const BYTES_AT_ONCE = 8 * 1024 * 1024

/**
 * Yields the restored commands that a journal has not applied yet, with their numbers in the file, which begin at 1.
 */
export function* unappliedCommands(
  directory: string,
  taken: readonly InboxPosition[],
): Generator<SavedCommand & { readonly sequence: number }> {
  const file = journalFiles(directory).commands
  if (!existsSync(file)) return
  const applied = appliedIn(taken)
  let sequence = 0
  for (const saved of readValues<SavedCommand>(file)) if (++sequence > applied) yield { ...saved, sequence }
}

/** Applies the restored commands, and then deletes their file. @throws UnavailableError when a commit fails */
export async function applyRestoredCommands(
  directory: string,
  { shard: { host, journal }, bindings }: Pick<EmbeddedRuntime, 'shard' | 'bindings'>,
): Promise<void> {
  let outcomes: Promise<unknown>[] = []
  let [bufferedBytes, last] = [0, 0]
  const commit = async () => {
    await Promise.all(outcomes)
    outcomes = []
    bufferedBytes = 0
    if (appliedIn(journal.taken()) < last)
      throw new UnavailableError(
        `the restored commands in ${directory} could not be committed: check the disk`,
      )
  }
  for (const { command, sequence } of unappliedCommands(directory, journal.taken())) {
    // The file also has messages from within the runtime, which have a sender or are `unheard`. They need no
    // validation.
    const isExternal = command.sender === undefined && command.unheard === undefined
    const refusal = isExternal ? await checkCommand(command, undefined, bindings) : undefined
    const bytes = encodedLength(command)
    // The commit stores this as its read position. The hash identifies a message of a stream, so a file has none.
    const inboxPosition = { inbox: 'commands', sequence, hash: '' } as const
    outcomes.push(
      new Promise(respond =>
        host.deliver({ command, bytes, inboxPosition, refusal, wantsNoReply: true, respond }),
      ),
    )
    bufferedBytes += bytes
    last = sequence
    if (outcomes.length >= COMMANDS_AT_ONCE || bufferedBytes >= BYTES_AT_ONCE) await commit()
  }
  await commit()
  rmSync(journalFiles(directory).commands)
  // Timers were held back until now, since these commands may have been sent before the timers were due.
  host.catchUp.remove('backup')
}

function appliedIn(taken: readonly InboxPosition[]): number {
  return taken.find(({ inbox }) => inbox === 'commands')?.sequence ?? 0
}
