/**
 * Follows the README's quick start as a reader would: installs the packed package with the machine's own npm and Node,
 * and uses each file and command as written. If that Node is older than 22, the project's Node is used, because SQLite
 * would have to be compiled for the older version, which takes minutes.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, before, suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { until } from '../support/until.js'

const project = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..')
const readme = readFileSync(join(project, 'README.md'), 'utf8')
const blocks = new Map(
  [...readme.matchAll(/^```(?:ts|sh) (.+)\n([\s\S]*?)^```$/gm)].map(([, title, text]) => [title, text]),
)
const run = promisify(execFile)

suite('the README', () => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-readme-'))
  const env = { ...process.env }
  let runtime: ChildProcess

  before(async () => {
    env.PATH = [join(folder, 'node_modules', '.bin'), await ownPath()].join(delimiter)
    await install(folder, env)
    runtime = await started(block('terminal 1').replace('--stately', '--stately 0'), folder, env)
  })
  after(async () => {
    await stopped(runtime)
    rmSync(folder, { recursive: true, force: true, maxRetries: 20 })
  })

  test('has files that pass the type checker', async () => {
    await run(process.execPath, [
      join(project, 'node_modules', '.bin', 'tsc'),
      '--noEmit',
      '--project',
      folder,
    ])
  })

  test('has commands for a second terminal that reach the runtime in the first', async () => {
    const shown = []
    for (const command of commandsIn('terminal 2')) shown.push((await shell(command, folder, env)).stdout)
    const [created = '', asked = '', history = '', list = ''] = shown
    assert.match(created, /approval/)
    assert.match(asked, /paid/)
    for (const what of ['APPROVE', 'charging', 'paid']) assert.ok(history.includes(what), history)
    assert.match(list, /order\/o-1/)
  })

  test('starts a runtime that restarts after a kill, with its actors intact', async () => {
    const { pid } = JSON.parse((await shell('perdure stats --json', folder, env)).stdout) as { pid: number }
    process.kill(pid, 'SIGKILL')
    await until(async () => {
      const now = JSON.parse((await shell('perdure stats --json', folder, env)).stdout)
      return now.mode === 'live' && now.pid !== pid ? true : undefined
    })
    assert.match((await shell('perdure get order/o-1', folder, env)).stdout, /^state +paid$/m)
  })

  test('has an embedded service and a test that work after the first runtime has stopped', async () => {
    await stopped(runtime)
    const [service = '', tests = ''] = commandsIn('afterwards')
    assert.equal((await shell(service, folder, env)).stdout, 'click 1: paid\nclick 2: paid (asked before)\n')
    assert.match((await shell(tests, folder, env)).stdout, /^\S+ pass 1$/m)
  })
})

function block(title: string): string {
  const text = blocks.get(title)
  assert.ok(text !== undefined, `README.md has no block '${title}': it has ${[...blocks.keys()].join(', ')}`)
  return text
}

/** PATH without the project's own directories, unless the remaining Node is older than 22. */
async function ownPath(): Promise<string> {
  const { PATH = '' } = process.env
  const own = PATH.split(delimiter)
    .filter(one => !/node_modules|node-gyp-bin/.test(one))
    .join(delimiter)
  const version = await run('node', ['--version'], { env: { ...process.env, PATH: own } }).catch(
    () => undefined,
  )
  return Number.parseInt(version?.stdout.slice(1) ?? '0', 10) >= 22 ? own : PATH
}

/** Runs the README's install commands with this package, and with dependencies pinned to the versions tested here. */
async function install(folder: string, env: NodeJS.ProcessEnv): Promise<void> {
  const pack = ['pack', '--ignore-scripts', '--pack-destination', folder]
  const { stdout } = await run('npm', pack, { cwd: project, env })
  const [lines = ''] = /^npm init[^`]*/m.exec(readme) ?? []
  const commands = lines
    .replace('--install-links ../perdure', `./${stdout.trim()}`)
    .replace(/ (xstate|tsx|@types\/node)\b/g, (_, name) => ` ${name}@${versionHere(name)}`)
  await shell(commands, folder, env)
  const options = { strict: true, target: 'es2023', module: 'nodenext', types: ['node'], skipLibCheck: false }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions: options }))
  for (const file of ['orders.ts', 'service.ts', 'orders.test.ts'])
    writeFileSync(join(folder, file), block(file))
}

function versionHere(name: string): string {
  return JSON.parse(readFileSync(join(project, 'node_modules', name, 'package.json'), 'utf8')).version
}

function commandsIn(title: string): readonly string[] {
  return block(title).trim().split('\n').map(local)
}

/** Strips `npx`, since the installed programs are on PATH. */
function local(command: string): string {
  return command.trim().replace(/^npx /, '')
}

async function shell(command: string, cwd: string, env: NodeJS.ProcessEnv) {
  const { NODE_TEST_CONTEXT, ...outside } = env
  return await run('sh', ['-c', command], { cwd, env: outside })
}

/** Starts a long-running command, and resolves once it has printed its banner. */
async function started(command: string, cwd: string, env: NodeJS.ProcessEnv): Promise<ChildProcess> {
  const [program = '', ...args] = local(command).split(' ')
  const child = spawn(program, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })
  const said: string[] = []
  const failed = new Promise<never>((_, reject) => {
    child.once('exit', code =>
      reject(new Error(`'${command.trim()}' ended with ${code}:\n${said.join('\n')}`)),
    )
  })
  failed.catch(() => {})
  const lines = [child.stdout, child.stderr].map(stream => createInterface({ input: stream }))
  const ready = new Promise<void>(resolve => {
    for (const line of lines)
      line.on('line', text => {
        said.push(text)
        if (/order/.test(text)) resolve()
      })
  })
  await Promise.race([ready, failed])
  return child
}

async function stopped(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const ended = new Promise(resolve => child.once('exit', resolve))
  child.kill('SIGTERM')
  await ended
}
