/**
 * Follows the tutorials that the README leads to, and the guide to testing, as a reader would: installs the packed package
 * with the machine's own npm and Node, and uses each file and command as written. If that Node is older than 22, the
 * project's Node is used, because SQLite would have to be compiled for the older version, which takes minutes.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, delimiter, join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, before, suite, test } from 'node:test'
import { promisify } from 'node:util'
import { blocksOf, root as project, readPage } from '#test/support/manual.js'
import { until } from '#test/support/until.js'

const MACHINE = 'docs/start/machine.md'
const WORKFLOW = 'docs/start/workflow.md'
const AGENT = 'docs/start/agent.md'
const TESTING = 'docs/guides/testing.md'
const run = promisify(execFile)

suite('the tutorials', () => {
  const installed = mkdtempSync(join(tmpdir(), 'perdure-readme-'))
  const env = { ...process.env }

  before(async () => {
    env.PATH = [join(installed, 'node_modules', '.bin'), await ownPath()].join(delimiter)
    await install(installed, env)
  })
  after(() => rmSync(installed, { recursive: true, force: true, maxRetries: 20 }))

  /** A folder with the files of the page, and so with a data directory of its own. */
  function folderOf(page: string): string {
    const folder = join(installed, basename(page, '.md'))
    mkdirSync(folder, { recursive: true })
    for (const { title, code } of blocksOf(readPage(page)))
      if (title.endsWith('.ts')) writeFileSync(join(folder, title), code)
    return folder
  }

  /** Runs the page's commands in order, and returns what its `look` commands print. Each `run` must print its `output`. */
  async function follow(page: string): Promise<string> {
    const folder = folderOf(page)
    const blocks = blocksOf(readPage(page))
    let looked = ''
    for (const [index, { title, code }] of blocks.entries()) {
      if (title === 'look') looked += (await shell(local(code), folder, env)).stdout
      if (title === 'test') assert.match((await shell(code, folder, env)).stdout, /^\S+ pass [1-9]/m)
      if (title !== 'run') continue
      const command = code.startsWith('CRASH=') ? `! ${local(code)}` : local(code)
      assert.equal((await shell(command, folder, env)).stdout, blocks[index + 1]?.code, code)
    }
    return looked
  }

  suite('of a machine', () => {
    const folder = folderOf(MACHINE)
    let runtime: ChildProcess

    before(async () => {
      runtime = await started(block(MACHINE, 'terminal 1').replace('--stately', '--stately 0'), folder, env)
    })
    after(() => stopped(runtime))

    test('has files that pass the type checker', async () => {
      await run(process.execPath, [
        join(project, 'node_modules', '.bin', 'tsc'),
        '--noEmit',
        '--project',
        installed,
      ])
    })

    test('has commands for a second terminal that reach the runtime in the first', async () => {
      const shown = []
      for (const command of local(block(MACHINE, 'terminal 2')).split('\n'))
        shown.push((await shell(command, folder, env)).stdout)
      const [created = '', asked = '', history = '', list = ''] = shown
      assert.match(created, /screening/)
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
      await follow(MACHINE)
    })
  })

  test('of a workflow continues after a crash, and waits while no process runs', async () => {
    assert.match(await follow(WORKFLOW), /checkout\/c-2.*^state +receive$/ms)
  })

  test('of an agent continues after an approval in another process', async () => {
    assert.match(await follow(AGENT), /support\/case-1/)
  })

  test('are followed by a guide to testing whose tests pass', async () => {
    await follow(TESTING)
  })
})

function block(page: string, title: string): string {
  const found = blocksOf(readPage(page)).find(one => one.title === title)
  assert.ok(found !== undefined, `${page} has no block '${title}'`)
  return found.code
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

/**
 * Runs the install commands with this package, and with dependencies pinned to the versions tested here. One installation
 * serves all tutorials, whose commands differ only by the agent's packages.
 */
async function install(folder: string, env: NodeJS.ProcessEnv): Promise<void> {
  const pack = ['pack', '--ignore-scripts', '--pack-destination', folder]
  const { stdout } = await run('npm', pack, { cwd: project, env })
  const lines = block(AGENT, 'install')
  for (const page of [MACHINE, WORKFLOW]) assert.equal(block(page, 'install'), lines.replace(' ai zod', ''))
  const commands = lines
    .replace('--install-links ../perdure', `./${stdout.trim()}`)
    .replace(/ (xstate|ai|zod|tsx|@types\/node)\b\S*/g, (_, name) => ` ${name}@${versionHere(name)}`)
  await shell(commands, folder, env)
  const options = { strict: true, target: 'es2023', module: 'nodenext', types: ['node'], skipLibCheck: false }
  writeFileSync(
    join(folder, 'tsconfig.json'),
    JSON.stringify({ compilerOptions: options, include: ['machine'] }),
  )
}

function versionHere(name: string): string {
  return JSON.parse(readFileSync(join(project, 'node_modules', name, 'package.json'), 'utf8')).version
}

/** Strips `npx`, since the installed programs are on PATH. */
function local(command: string): string {
  return command.trim().replaceAll('npx ', '')
}

async function shell(command: string, cwd: string, env: NodeJS.ProcessEnv) {
  const { NODE_TEST_CONTEXT, ...outside } = env
  return await run('sh', ['-c', command], { cwd, env: outside })
}

/** Starts a long-running command, and resolves once it has printed its banner. */
async function started(command: string, cwd: string, env: NodeJS.ProcessEnv): Promise<ChildProcess> {
  const [program = '', ...args] = local(command).split(' ')
  const child = spawn(program, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })
  const printed: string[] = []
  const failed = new Promise<never>((_, reject) => {
    child.once('exit', code =>
      reject(new Error(`'${command.trim()}' ended with ${code}:\n${printed.join('\n')}`)),
    )
  })
  failed.catch(() => {})
  const lines = [child.stdout, child.stderr].map(stream => createInterface({ input: stream }))
  const ready = new Promise<void>(resolve => {
    for (const line of lines)
      line.on('line', text => {
        printed.push(text)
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
