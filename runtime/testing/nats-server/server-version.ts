/** Reads the version of a nats-server binary and compares it with the oldest supported one. */
import { run } from './programs.js'

/** The first version with atomic batches. */
const OLDEST = [2, 12] as const

export interface FoundServer {
  readonly path: string
  /** For example `2.15.1`. */
  readonly version: string
}

/** @returns undefined if the program is missing or is not a nats-server. */
export async function serverAt(path: string): Promise<FoundServer | undefined> {
  const output = await run(path, ['--version']).catch(() => '')
  const version = /nats-server: v?(\d+\.\d+\.\d+\S*)/.exec(output)?.[1]
  return version === undefined ? undefined : { path, version }
}

export function isRecent({ version }: FoundServer): boolean {
  return compareVersions(version, OLDEST.join('.')) >= 0
}

export const oldestVersion = OLDEST.join('.')

/** Compares numerically and ignores suffixes such as `-RC.1`. */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [numbers(a), numbers(b)]
  for (const [index, number] of left.entries()) {
    const difference = number - (right[index] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}

function numbers(version: string): number[] {
  return version
    .split('-', 1)
    .join()
    .split('.')
    .map(part => Number.parseInt(part, 10) || 0)
}
