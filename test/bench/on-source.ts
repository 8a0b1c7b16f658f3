/**
 * Runs a bench on the source, in a process of its own. That is for a bench which combines a runtime or a definition
 * with internal parts, since the bundle does not export those, and both must come from one copy of Perdure.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { Bench } from './bench.ts'

const PROGRAM = fileURLToPath(new URL('./source-program.ts', import.meta.url))

/** @param bench must be the export `NAMEBench` of the module `NAME.ts` */
export function onSource(bench: Bench): Bench {
  return {
    ...bench,
    async *run(options) {
      const child = spawn(process.execPath, [PROGRAM, bench.name, JSON.stringify(options)], {
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      const exited = once(child, 'exit')
      for await (const line of createInterface(child.stdout)) yield JSON.parse(line)
      const [code, signal] = await exited
      if (code !== 0) throw new Error(`the bench ${bench.name} ended with ${signal ?? `code ${code}`}`)
    },
  }
}
