/** A data directory that exists before its runtime, and that every user of the machine may enter. */
import { chmodSync, lstatSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { temporaryDirectory } from './journal-files.ts'

export function openDirectory(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  const umask = process.umask(0o022)
  t.after(() => {
    process.umask(umask)
    remove()
  })
  chmodSync(path, 0o755)
  return path
}

/** The files below a directory that another user could read, if that user may enter the directory. */
export function readableByOthers(directory: string): string[] {
  return readdirSync(directory).flatMap(name => {
    const stat = lstatSync(join(directory, name), { throwIfNoEntry: false })
    if (stat === undefined || (stat.mode & 0o077) === 0) return []
    return stat.isDirectory() ? readableByOthers(join(directory, name)).map(file => join(name, file)) : name
  })
}
