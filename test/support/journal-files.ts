/** Helpers for journals on disk: temporary directories, and simulated crashes and corruption. */
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Holder, SqliteJournal, WriterOptions } from '#journal/index.ts'
import { JournalThread, openJournal } from '#journal/index.ts'

export const testHolder: Holder = { pid: process.pid, host: 'here', since: 0, program: 'a test' }

/** The journal's two write modes. Each test of disk faults runs with both. */
export const writers = [
  { name: 'written by the thread that appends', ownThread: false },
  { name: 'written by a thread of its own', ownThread: true },
] as const

let lasting: JournalThread | undefined

/**
 * A writer thread shared by all tests in this process, because starting a thread takes longer than a test. A journal
 * that is never closed keeps it alive.
 */
export function sharedWriterThread(): JournalThread {
  if (lasting === undefined) {
    lasting = new JournalThread()
    const { path, remove } = temporaryDirectory()
    openForTest(path, { sharedThread: lasting })
    process.once('exit', remove)
  }
  return lasting
}

/** A new temporary directory, and a function that removes it. */
export function temporaryDirectory(): { path: string; remove: () => void } {
  const path = mkdtempSync(join(tmpdir(), 'perdure-journal-'))
  return { path, remove: () => rmSync(path, { recursive: true, force: true, maxRetries: 20 }) }
}

export function openForTest(path: string, options: Partial<WriterOptions> = {}): SqliteJournal {
  return openJournal({ path, holder: testHolder, ...options, ownThread: options.ownThread === true })
}

/**
 * Copies a journal as a crash at this instant would leave it. Skips the lock file and SQLite's shared memory: opening
 * and closing a file that this process has locked would drop the lock.
 */
export function copyJournal(from: string, to: string): void {
  mkdirSync(to, { recursive: true })
  for (const name of readdirSync(from))
    if (!/^hold\.db|-shm$/.test(name)) copyFileSync(join(from, name), join(to, name))
}

/** Bytes of the write-ahead log; 0 when there is none. */
export function walSize(directory: string): number {
  return statSync(walOf(directory), { throwIfNoEntry: false })?.size ?? 0
}

/** Cuts the write-ahead log to its first `bytes` bytes, as if the rest had never reached the disk. */
export function tearWal(directory: string, bytes: number): void {
  truncateSync(walOf(directory), bytes)
}

/** Flips one bit of the byte at `offset`. */
export function flipByte(file: string, offset: number): void {
  const bytes = readFileSync(file)
  bytes.writeUInt8(bytes.readUInt8(offset) ^ 0x10, offset)
  writeFileSync(file, bytes)
}

/** Corrupts every occurrence of `bytes` in a file: the live one, and copies in free pages. */
export function flipEvery(file: string, bytes: Uint8Array): void {
  const content = readFileSync(file)
  let at = content.indexOf(bytes)
  if (at === -1) throw new Error(`${file} does not hold the bytes to damage`)
  for (; at !== -1; at = content.indexOf(bytes, at + bytes.length))
    content.writeUInt8(content.readUInt8(at) ^ 0x10, at)
  writeFileSync(file, content)
}

function walOf(directory: string): string {
  return join(directory, 'journal.db-wal')
}
