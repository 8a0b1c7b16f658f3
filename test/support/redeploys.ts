/** One data directory on which a test deploys one set of definitions after another. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { AnyDefinition, Runtime } from '#runtime/index.ts'
import { createRuntime } from './runtime-here.ts'

export interface Deployed {
  readonly runtime: Runtime
  /** The warnings and errors that this runtime has logged. */
  readonly lines: readonly string[]
}

/** Returns a function that stops the last runtime, and starts one with the given definitions. */
export function redeploys(t: TestContext): (...actors: AnyDefinition[]) => Promise<Deployed> {
  const path = mkdtempSync(join(tmpdir(), 'perdure-redeploys-'))
  let runtime: Runtime | undefined
  t.after(async () => {
    await runtime?.stop()
    rmSync(path, { recursive: true, force: true, maxRetries: 20 })
  })
  return async (...actors) => {
    await runtime?.stop()
    const lines: string[] = []
    const note = (_fields: unknown, message: string) => void lines.push(message)
    runtime = await createRuntime({
      authorize: () => true,
      actors,
      path,
      control: false,
      logger: { warn: note, error: note },
    })
    return { runtime, lines }
  }
}
