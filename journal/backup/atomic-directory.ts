/**
 * Creates a directory atomically: it is filled under a temporary name and then renamed.
 *
 * Invariant: a failure leaves nothing behind. Only a killed process leaves `<name>.unfinished`, which is never used as
 * the result.
 */
import { mkdirSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { SetupError } from '../../actors/errors.js'
import { journalFiles, makeDirectory, OWNER_ONLY, syncDirectory } from '../files/directory.js'
import { assertNotHeld } from '../files/hold.js'
import { translated } from '../sqlite/database.js'

/** @throws SetupError `DirectoryHeld`, `DirectoryNotEmpty`, `DirectoryUnwritable`; whatever `fill` throws. */
export async function atomicDirectory<Filled>(
  directory: string,
  fill: (unfinished: string) => Promise<Filled>,
): Promise<Filled> {
  const target = resolve(directory)
  assertFree(target)
  makeDirectory(dirname(target))
  const unfinished = `${target}.unfinished`
  begin(unfinished)
  try {
    const filled = await fill(unfinished)
    syncDirectory(journalFiles(unfinished).journal)
    // Checked again: a runtime may have started there meanwhile.
    assertFree(target)
    rmSync(target, { recursive: true, force: true })
    renameSync(unfinished, target)
    syncDirectory(target)
    return filled
  } catch (error) {
    rmSync(unfinished, { recursive: true, force: true })
    throw translated(error, journalFiles(target).journal)
  }
}

function begin(unfinished: string): void {
  try {
    mkdirSync(unfinished, { mode: OWNER_ONLY })
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'EEXIST')
      throw translated(error, journalFiles(unfinished).journal)
    throw new SetupError(
      'DirectoryNotEmpty',
      `${unfinished} exists: another process is writing it, or was killed while doing so; in that case remove it`,
      { directory: unfinished },
    )
  }
}

/** The target must be absent, or an empty directory that can be replaced. */
function assertFree(target: string): void {
  const stat = statSync(target, { throwIfNoEntry: false })
  if (stat === undefined) return
  if (!stat.isDirectory())
    throw new SetupError('DirectoryUnwritable', `${target} is a file: expected a new or empty directory`, {
      directory: target,
    })
  const [found] = readdirSync(target)
  if (found !== undefined) {
    assertNotHeld(target)
    throw new SetupError(
      'DirectoryNotEmpty',
      `${target} is not empty: expected a new or empty directory, found '${found}' in it`,
      { directory: target, found },
    )
  }
  if (stat.dev !== statSync(dirname(target)).dev)
    throw new SetupError(
      'DirectoryUnwritable',
      `${target} is where a disk is mounted, which cannot be replaced: name a directory in it`,
      { directory: target },
    )
}
