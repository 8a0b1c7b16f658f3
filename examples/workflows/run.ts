/** Runs an example when its file is the program, and does nothing when the file is imported. */
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import type { TestRuntime, TestRuntimeOptions } from 'perdure/testing'

export const HOUR = 3_600_000
export const DAY = 24 * HOUR

/** Prints what `scenario` returns. Time is virtual, so that a workflow that waits for days ends at once. */
export async function runIfMain(
  url: string,
  options: TestRuntimeOptions,
  scenario: (runtime: TestRuntime) => Promise<unknown>,
): Promise<void> {
  if (!isProgram(url)) return
  const { createTestRuntime } = await import('perdure/testing')
  await using runtime = await createTestRuntime(options)
  console.log('result:', await scenario(runtime))
}

function isProgram(url: string): boolean {
  try {
    return createRequire(url).resolve(process.argv[1] ?? '') === fileURLToPath(url)
  } catch {
    // The program is not a file, as with `node --eval`.
    return false
  }
}
