/**
 * Ensures that servers never outlive this process, however it exits. A helper process reads a pipe that only this
 * process holds. When the pipe closes, it kills the remaining servers and removes their directories.
 */
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'

export interface Reaped {
  readonly pid: number
  /** Removed once the process is dead. */
  readonly directory?: string
}

let send: ((line: string) => void) | undefined

export function reapLater(reaped: Reaped): void {
  send ??= startReaper()
  send(JSON.stringify({ add: reaped }))
}

export function cancelReaping(pid: number): void {
  send?.(JSON.stringify({ drop: pid }))
}

function startReaper(): (line: string) => void {
  const program = fileURLToPath(new URL('./reaper-process.ts', import.meta.url))
  const child = spawn(process.execPath, ['--max-old-space-size=32', program], {
    stdio: ['pipe', 'ignore', 'inherit'],
    // The reaper must survive a Ctrl-C sent to this process group.
    detached: true,
  })
  child.unref()
  const pipe = child.stdin
  if ('unref' in pipe && typeof pipe.unref === 'function') pipe.unref()
  pipe.on('error', () => {})
  return line => pipe.write(`${line}\n`)
}
