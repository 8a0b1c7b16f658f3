/**
 * Preloaded on Linux, gives a process and its threads the rules of Windows for files: only a descriptor that is open for writing can be
 * synced, and nothing that is open can be renamed or replaced.
 */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import threads from 'node:worker_threads'
import Database from 'better-sqlite3'

// It chooses its binary by the platform.
new Database(':memory:').close()
Object.defineProperty(process, 'platform', { value: 'win32' })

function refuse(syscall: string): never {
  throw Object.assign(new Error(`EPERM: operation not permitted, ${syscall}`), { code: 'EPERM', syscall })
}

function isOpen(path: string): boolean {
  return fs.readdirSync('/proc/self/fd').some(fd => {
    try {
      return `${fs.readlinkSync(`/proc/self/fd/${fd}`)}/`.startsWith(`${resolve(path)}/`)
    } catch {
      return false
    }
  })
}

const { fsyncSync, renameSync } = fs

fs.fsyncSync = fd => {
  const flags = /flags:\s*(\d+)/.exec(fs.readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))![1]!
  if ((Number.parseInt(flags, 8) & 3) === fs.constants.O_RDONLY) refuse('fsync')
  fsyncSync(fd)
}

fs.renameSync = (from, to) => {
  if (isOpen(String(from)) || isOpen(String(to))) refuse('rename')
  renameSync(from, to)
}

threads.Worker = class extends threads.Worker {
  constructor(program: string | URL, options?: threads.WorkerOptions) {
    const file = fileURLToPath(import.meta.url)
    const source = typeof program === 'string' ? `require(${JSON.stringify(file)});${program}` : program
    super(source, { ...options, execArgv: ['--import', import.meta.url] })
  }
}

syncBuiltinESMExports()
