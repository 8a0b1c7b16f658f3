/** Runs a bench program until it has printed one line of JSON, then kills it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Line } from './bench.ts'

/** @throws if the program exits by itself */
export async function lineOfKilled(path: string, args: readonly string[]): Promise<Line> {
  const child = spawn(process.execPath, [...process.execArgv, path, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(child, 'exit')
  const printed = once(createInterface(child.stdout), 'line') as Promise<[string]>
  try {
    const [line] = await Promise.race([printed, exited.then(endedBySelf)])
    return JSON.parse(line) as Line
  } finally {
    child.kill('SIGKILL')
    await exited
  }

  function endedBySelf(): never {
    throw new Error(`${path} ${args.join(' ')} ended by itself, with code ${child.exitCode}`)
  }
}
