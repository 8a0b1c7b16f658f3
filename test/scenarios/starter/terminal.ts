/** Runs a command that starts the starter's service, and shows what it prints. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { until } from '#test/support/until.ts'

export function startInTerminal(cwd: string, [program, ...args]: string[], settings: Record<string, string>) {
  const { NODE_TEST_CONTEXT, NATS_URL, PERDURE_PATH, HOST, ...inherited } = process.env
  const env = { ...inherited, ...settings, PORT: '0', NO_COLOR: '1', PERDURE_ACCEPT_EPHEMERAL: 'true' }
  const child = spawn(program!, args, { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  let printed = ''
  child.stdout.on('data', text => (printed += text))
  return {
    printed: () => printed,
    shows: (pattern: RegExp) =>
      until(
        () => pattern.exec(printed) ?? undefined,
        () => printed,
      ),
    /** Signals only the first process, as Docker does, and returns its exit code. */
    async terminate(): Promise<unknown> {
      child.kill('SIGTERM')
      return (await closed)[0]
    },
    async [Symbol.asyncDispose](): Promise<void> {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGKILL')
      await closed
    },
  }
}
