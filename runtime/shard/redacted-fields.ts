/** Keeps the option `redact` in the data directory, so that exports and the console apply it while no runtime is running. */

import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const FILE = 'redact.json'

export function storeRedactedFields(directory: string, names: readonly string[] = []): void {
  const file = join(directory, FILE)
  if (names.length === 0) return rmSync(file, { force: true })
  if (existsSync(file) && readFileSync(file, 'utf8') === JSON.stringify(names)) return
  writeFileSync(`${file}.new`, JSON.stringify(names), { flush: true })
  renameSync(`${file}.new`, file)
}

/** Undefined if the last runtime had none. */
export function storedRedactedFields(directory: string): readonly string[] | undefined {
  const file = join(directory, FILE)
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined
}
