/** Runs external programs to completion, without a shell. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

const execute = promisify(execFile)
const runMsMax = 60_000
const outputBytesMax = 4_000_000

/**
 * Returns the program's stdout.
 * @throws an error with its stderr, if it cannot be started or fails.
 */
export async function run(program: string, args: readonly string[]): Promise<string> {
  const options = { timeout: runMsMax, maxBuffer: outputBytesMax, killSignal: 'SIGKILL' as const }
  return (await execute(program, args, options)).stdout
}
