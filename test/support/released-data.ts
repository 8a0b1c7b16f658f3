/** Unpacks what a release has stored, without the program `tar`, and runs it in its own time. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { parseTar } from 'nanotar'
import { engineClock, SystemClock } from '#runtime/core/util/system-clock.js'
import { sourceRoot } from './source-root.js'

/** @param archive the name of a file in `test/support/released` */
export function unpackReleased(archive: string, directory: string): void {
  const packed = readFileSync(join(sourceRoot(import.meta.dirname), 'test/support/released', archive))
  // The parser ignores the offset of a Buffer, so it gets a copy.
  for (const { name, type, data } of parseTar(new Uint8Array(gunzipSync(packed)))) {
    const path = join(directory, name)
    mkdirSync(type === 'directory' ? path : dirname(path), { recursive: true })
    if (type === 'file') writeFileSync(path, data ?? '')
  }
}

/** Options for `createRuntime`, whose clock then begins at that date. The activities in an archive expire a week after it was made. */
export function clockFrom(date: string): object {
  const shiftMs = Date.parse(date) - Date.now()
  class ShiftedClock extends SystemClock {
    override now(): number {
      return super.now() + shiftMs
    }
  }
  return { [engineClock]: new ShiftedClock() }
}
