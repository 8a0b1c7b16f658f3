/**
 * Calls the command line in a process that has loaded it already, since starting the program costs several times as
 * much as most commands.
 * That process is not the test's own, whose output, exit code and file locks a command would share. Where the process
 * is the subject (pipes, signals, the loading of modules), use terminal.ts.
 */
import { type ChildProcess, fork } from 'node:child_process'
import type { Socket } from 'node:net'
import { NEVER_MS } from '#test/support/timeouts.ts'
import type { Request } from './command-process.ts'
import { environmentOf, type Seen, perdure as started } from './terminal.ts'

const END = /\0(\d+) (\d+)\n$/
/** A module of the user would stay loaded, and a later command would not see its edits. */
const LOADS_MODULE = /^--actors|\.[cm]?[jt]s$/

let current: ChildProcess | undefined
let last: Promise<unknown> = Promise.resolve()

/** Runs a command to its end. Commands take turns. */
export async function perdure(path: string | undefined, ...args: string[]): Promise<Seen> {
  const { code, stdout, stderr } = await (loadsModule(args) ? started(path, ...args) : call(path, args))
  return { args, code, stdout, stderr }
}

export function loadsModule(args: readonly string[]): boolean {
  return args.some(word => LOADS_MODULE.test(word))
}

/** Like `perdure`, and also returns the command's CPU time. */
export function call(path: string | undefined, args: readonly string[], isTerminal = false) {
  const request = { args, env: environmentOf(path), cwd: process.cwd(), isTerminal }
  const result = last.then(() => send(request))
  last = result.catch(() => {})
  return result
}

async function send(request: Request): Promise<Seen & { readonly cpuMs: number }> {
  if (!current?.connected) current = startProcess(request.env)
  const child = current
  // It also keeps this process alive, which the child does not.
  const limit = setTimeout(() => child.kill('SIGKILL'), NEVER_MS)
  const closed = new Promise(resolve => child.once('close', resolve))
  const outputs = Promise.all([read(child.stdout as Socket), read(child.stderr as Socket)])
  child.send(request)
  const [stdout, stderr] = await outputs
  const [, code, cpuMs = 0] = END.exec(stdout) ?? []
  // A command may end the process itself.
  if (code === undefined) await closed
  child.removeAllListeners('close')
  clearTimeout(limit)
  return {
    args: request.args,
    code: code === undefined ? child.exitCode : Number(code),
    stdout: stdout.replace(END, ''),
    stderr: stderr.replace(END, ''),
    cpuMs: Number(cpuMs),
  }
}

/** The child ends when its channel closes, at the latest with this process. */
function startProcess(env: NodeJS.ProcessEnv): ChildProcess {
  const program = new URL('./command-process.ts', import.meta.url)
  const child = fork(program, { env, execArgv: [], stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
  for (const handle of [child, child.channel, child.stdout as Socket, child.stderr as Socket]) handle?.unref()
  return child
}

/** Reads up to the end of a command, or of the stream. */
function read(stream: Socket): Promise<string> {
  return new Promise(resolve => {
    let text = ''
    const finish = () => {
      stream.off('data', take).off('close', finish)
      resolve(text)
    }
    const take = (chunk: string) => {
      text += chunk
      if (END.test(text.slice(-32))) finish()
    }
    stream.setEncoding('utf8').on('data', take).on('close', finish)
  })
}
