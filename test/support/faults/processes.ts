/**
 * Injects process faults into anything with a pid, such as a member or a nats-server. Each function resolves once its
 * effect is visible.
 */
import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { until } from '../until.ts'

export interface Running {
  readonly pid?: number | undefined
}

/** `kill -9`. Resolves when the process is gone. */
export async function kill(process: Running): Promise<void> {
  const pid = pidOf(process)
  signal(pid, 'SIGKILL')
  await until(async () => isGone(await stateOf(pid)) || undefined)
}

/** Pauses it with SIGSTOP: its sockets stay open, and its timers expire without firing. */
export async function freeze(process: Running): Promise<void> {
  const pid = pidOf(process)
  signal(pid, 'SIGSTOP')
  await until(async () => (await stateOf(pid)).startsWith('T') || undefined)
}

export async function thaw(process: Running): Promise<void> {
  const pid = pidOf(process)
  signal(pid, 'SIGCONT')
  await until(async () => !(await stateOf(pid)).startsWith('T') || undefined)
}

function pidOf({ pid }: Running): number {
  if (pid === undefined) throw new Error('this process never began')
  return pid
}

function signal(pid: number, name: NodeJS.Signals): void {
  process.kill(pid, name)
}

/** The process state as in `ps`: T is stopped, Z is a zombie; `gone` if there is no such process. */
export async function stateOf(pid: number): Promise<string> {
  if (process.platform === 'linux') {
    const text = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '')
    return text === '' ? 'gone' : text.slice(text.lastIndexOf(')') + 2)
  }
  const printed = await promisify(execFile)('/bin/ps', ['-o', 'state=', '-p', String(pid)]).catch(
    () => undefined,
  )
  return printed?.stdout.trim() || 'gone'
}

export function isGone(state: string): boolean {
  return state === 'gone' || state.startsWith('Z')
}
