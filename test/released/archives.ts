/** Unpacks the data that releases have stored. */
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { engineClock, SystemClock } from '#runtime/core/util/system-clock.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { root } from '#test/support/root.ts'

/** This folder in the source tree. */
export const RELEASED = join(root, 'test/released')

/** @param archive its path within this folder */
export function unpackInto(directory: string, archive: string): void {
  execFileSync('tar', ['-xzf', join(RELEASED, archive), '-C', directory, '--no-same-owner'])
}

/** Returns a directory with the contents of the archive, which is removed after the test. */
export function unpack(t: TestContext, archive: string): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  unpackInto(path, archive)
  return path
}

export function readJson<Value = Record<string, string>>(file: string): Value {
  return JSON.parse(readFileSync(file, 'utf8'))
}

/** The versions whose folder has this file. */
export function listVersionsWith(file: string): string[] {
  return readdirSync(RELEASED).filter(version => existsSync(join(RELEASED, version, file)))
}

/** Options for `createRuntime` that start its clock at this date, for archives whose activities have expired since. */
export function clockFrom(date: string): object {
  const shiftMs = Date.parse(date) - Date.now()
  class ShiftedClock extends SystemClock {
    override now(): number {
      return super.now() + shiftMs
    }
  }
  return { [engineClock]: new ShiftedClock() }
}
