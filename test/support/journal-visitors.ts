/** Helpers for tests in which other programs use the files of an open journal. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { statSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { WriterOptions } from '#journal/index.ts'
import { CommitMaker } from './journal-commits.ts'
import { copyJournal, openForTest, temporaryDirectory } from './journal-files.ts'

const urlOf = (path: string) => JSON.stringify(new URL(path, import.meta.url).href)

/** Runs code in another process, and returns what it prints. */
export function elsewhere(path: string, code: string): string {
  const program = `
    import { createRequire } from 'node:module'
    import { CommitMaker } from ${urlOf('./journal-commits.ts')}
    import { openForTest } from ${urlOf('./journal-files.ts')}
    const Database = createRequire(${urlOf('.')})('better-sqlite3')
    const path = process.argv[1]
    const holder = { pid: process.pid, host: 'here', since: 1, program: 'another' }
    try { ${code} } catch (error) { console.log(error.code) }`
  const run = spawnSync(process.execPath, ['--input-type=module', '-e', program, path], { encoding: 'utf8' })
  assert.equal(run.stderr, '')
  return run.stdout.trim()
}

export const QUERY = `const db = new Database(path + '/journal.db'); db.prepare('SELECT * FROM history').all(); db.close()`

/** As the holder does after a second. From then on, a commit looks only at the time of the directory, unless that has changed. */
export function touchHolder(path: string): void {
  const holder = join(path, 'holder.json')
  // By a coarse clock, the journal may have been opened in no time.
  while (statSync(path).ctimeMs <= statSync(holder).birthtimeMs) utimesSync(path, new Date(), new Date())
  do utimesSync(holder, new Date(), new Date())
  while (statSync(holder).ctimeMs <= statSync(path).ctimeMs)
}

/** A journal with one commit. */
export async function opened(t: TestContext, options: Partial<WriterOptions>) {
  const { path: root, remove } = temporaryDirectory()
  const path = join(root, 'data')
  const damages: string[] = []
  const journal = openForTest(path, { ...options, onDamage: ({ what }) => damages.push(what) })
  t.after(() => {
    journal.close()
    remove()
  })
  const maker = new CommitMaker()
  const append = () => journal.append(maker.make([{ address: 'order/1' }]))
  touchHolder(path)
  await append()
  /** The position that a start would find after a kill now. */
  const afterKill = () => {
    const copy = join(root, `copy-${maker.position}`)
    copyJournal(path, copy)
    const again = openForTest(copy)
    const position = again.verifyChain()
    again.close()
    return position
  }
  return { path, journal, damages, append, afterKill }
}
