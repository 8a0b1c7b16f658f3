/**
 * Follows the tutorials for a workflow and an agent, and the guide to testing, as a reader would: installs the packed package
 * with npm, and uses each file and command as written.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, delimiter, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { promisify } from 'node:util'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { root as project } from '#test/support/root.ts'

const INSTALLING = 'docs/start/installing.md'
const WORKFLOW = 'docs/start/workflow.md'
const AGENT = 'docs/start/agent.md'
const TESTING = 'docs/guides/testing.md'
const run = promisify(execFile)

suite('the tutorials', () => {
  const installed = mkdtempSync(join(tmpdir(), 'perdure-readme-'))
  const env = { ...process.env }

  before(async () => {
    env.PATH = [join(installed, 'node_modules', '.bin'), process.env.PATH].join(delimiter)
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

  test('have files that pass the type checker', async () => {
    folderOf(WORKFLOW)
    const tsc = join(project, 'node_modules', '.bin', 'tsc')
    await run(process.execPath, [tsc, '--noEmit', '--project', installed])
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

/**
 * Runs the install commands with this package, and with dependencies pinned to the versions tested here. One installation
 * serves all tutorials, whose commands differ only by the agent's packages.
 */
async function install(folder: string, env: NodeJS.ProcessEnv): Promise<void> {
  const pack = ['pack', '--ignore-scripts', '--pack-destination', folder]
  const { stdout } = await run('npm', pack, { cwd: project, env })
  const lines = block(AGENT, 'install')
  assert.equal(block(WORKFLOW, 'install'), lines.replace(' ai zod', ''))
  const commands = lines
    .replace('--install-links ../perdure', `./${stdout.trim()}`)
    .replace(/ (xstate|ai|zod|@types\/node)\b\S*/g, (_, name) => ` ${name}@${versionHere(name)}`)
  await shell(commands, folder, env)
  const { compilerOptions } = JSON.parse(block(INSTALLING, 'tsconfig.json'))
  const options = { ...compilerOptions, strict: true, skipLibCheck: false }
  writeFileSync(
    join(folder, 'tsconfig.json'),
    JSON.stringify({ compilerOptions: options, include: ['workflow'] }),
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
