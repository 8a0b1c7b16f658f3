/** Finds the repository root. Tests run from compiled files, and some read files from the source tree. */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'

export function sourceRoot(from: string): string {
  return existsSync(join(from, 'test/support/source-root.ts')) ? from : sourceRoot(dirname(from))
}
