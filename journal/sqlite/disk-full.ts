/**
 * Detects writes that failed for lack of space. SQLite recognizes a full disk, but reports an exhausted quota or a file
 * size limit as a generic write error. A probe write at the same file offset identifies those.
 */
import { closeSync, openSync, rmSync, statSync, writeSync } from 'node:fs'
import { constants } from 'node:os'

/** Error codes for a full disk, an exhausted quota and a file size limit. */
const FULL = /^(ENOSPC|EDQUOT|EFBIG|SQLITE_FULL|SQLITE_IOERR_SHMSIZE)$/
/** Larger than a database page, so that the probe does not fit into the remainder of a quota. */
const PROBE_BYTES = 64 * 1024

/**
 * The error code if the cause is lack of space, else undefined.
 * @param file the database that was written to.
 */
export function diskFullCode(error: unknown, file: string): string | undefined {
  const { code = '', errno } = error as NodeJS.ErrnoException
  if (code === 'SQLITE_IOERR_WRITE') return probeWrite(file)
  // Node.js has no name for this errno.
  if (code === 'UNKNOWN' && errno === -constants.errno.EDQUOT) return 'EDQUOT'
  return FULL.test(code) ? code : undefined
}

function probeWrite(file: string): string | undefined {
  const probe = `${file}-probe`
  let opened: number | undefined
  try {
    opened = openSync(probe, 'w', 0o600)
    const end = Math.max(sizeOf(file), sizeOf(`${file}-wal`))
    return writeSync(opened, Buffer.alloc(PROBE_BYTES), 0, PROBE_BYTES, end) < PROBE_BYTES
      ? 'EFBIG'
      : undefined
  } catch (error) {
    return diskFullCode(error, file)
  } finally {
    if (opened !== undefined) closeSync(opened)
    rmSync(probe, { force: true })
  }
}

function sizeOf(file: string): number {
  return statSync(file, { throwIfNoEntry: false })?.size ?? 0
}
