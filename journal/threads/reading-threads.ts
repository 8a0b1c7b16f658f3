/**
 * The backups, checkpoints and queries that threads of this process are making, by the journal's directory. A compaction waits for
 * them before it replaces the file: file locks do not separate the threads of a process.
 */
import { realpathSync } from 'node:fs'
import { resolve } from 'node:path'

const reading = new Map<Promise<unknown>, string>()

/** Callers may name one directory through different links. */
function keyOf(directory: string): string {
  try {
    return realpathSync(directory)
  } catch {
    return resolve(directory)
  }
}

/** Notes that a thread reads the journal until `work` ends. */
export function readByThread<Result>(directory: string, work: Promise<Result>): Promise<Result> {
  const noted: Promise<Result> = work.finally(() => reading.delete(noted))
  reading.set(noted, keyOf(directory))
  return noted
}

export function readingThreads(directory: string): Promise<unknown>[] {
  const key = keyOf(directory)
  return [...reading].filter(([, read]) => read === key).map(([work]) => work)
}

/** The directories in which new queries must wait, each with a promise for the end of that pause. */
const pauses = new Map<string, Promise<unknown>>()

/** As `readByThread`, for work that is so frequent that it could keep a compaction waiting for good. */
export async function queryByThread<Result>(
  directory: string,
  start: () => Promise<Result>,
): Promise<Result> {
  const key = keyOf(directory)
  while (pauses.has(key)) await pauses.get(key)
  return await readByThread(directory, start())
}

/** New queries wait until `work` has ended. */
export async function withoutQueries(directory: string, work: () => Promise<void>): Promise<void> {
  const key = keyOf(directory)
  const done = work()
  pauses.set(key, Promise.allSettled([done]))
  try {
    await done
  } finally {
    pauses.delete(key)
  }
}
