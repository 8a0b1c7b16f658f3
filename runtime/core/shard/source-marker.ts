/** A marker file that says that a stream source has run in this data directory. It is in no backup or replica. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { syncDirectory, writePrivateFile } from '#journal/index.ts'

export function sourceMarker(directory: string, source: string): { exists(): boolean; write(): void } {
  const file = join(directory, `source-${source}`)
  return {
    exists: () => existsSync(file),
    write() {
      writePrivateFile(file, '', { flush: true })
      syncDirectory(file)
    },
  }
}
