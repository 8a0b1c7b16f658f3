/**
 * Runs the commands that in-process.ts sends, one after another, by evaluating the program's main module again. A
 * command has ended when the event loop is empty, as its own process would, so a command that leaves something open
 * still hangs its test.
 */
import { once } from 'node:events'

export interface Request {
  readonly args: readonly string[]
  readonly env: NodeJS.ProcessEnv
  readonly cwd: string
  readonly isTerminal: boolean
}

/** The wide bench names the bundle's main module, while tests run the source. */
const MAIN = process.env.BENCH_COMMAND_LINE ?? new URL('../../../runtime/tools/cli/main.ts', import.meta.url)
let count = 0

process.on('message', async ({ args, env, cwd, isTerminal }: Request) => {
  const before = process.cpuUsage()
  process.argv.splice(2, Infinity, ...args)
  for (const name of Object.keys(process.env)) delete process.env[name]
  Object.assign(process.env, env)
  process.chdir(cwd)
  Object.assign(process.stdout, { isTTY: isTerminal, columns: 120, hasColors: () => false })
  process.channel?.unref()
  await import(`${MAIN}?${count++}`)
  await once(process, 'beforeExit')
  process.channel?.ref()
  process.stdout.removeAllListeners('error')
  const { user, system } = process.cpuUsage(before)
  // The command line escapes control characters, so this line cannot be part of its output.
  const end = `\0${process.exitCode ?? 0} ${Math.round((user + system) / 1_000)}\n`
  process.exitCode = 0
  process.stdout.write(end)
  process.stderr.write(end)
})
