/** A file that says that a source has run in a data directory. No backup or replica has it. */
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { syncDirectory } from '#journal/index.js'

export function sourceNote(directory: string, source: string): { exists(): boolean; write(): void } {
  const file = join(directory, `source-${source}`)
  return {
    exists: () => existsSync(file),
    write() {
      writeFileSync(file, '', { flush: true })
      syncDirectory(file)
    },
  }
}
