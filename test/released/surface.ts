/** Lists the names that programs can rely on: exports, commands and flags, HTTP routes, metrics and SQL views. */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join, posix } from 'node:path'
import Database from 'better-sqlite3'
import type { Command } from 'commander'
import { createRuntime, defineWorkflow, type Runtime } from '#runtime/index.ts'
import { perdureProgram } from '#runtime/tools/cli/program.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { root } from '#test/support/root.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { RELEASED, readJson } from './archives.ts'

export const SURFACE_FILE = join(RELEASED, 'surface.txt')

interface OpenApi {
  paths: Record<string, Record<string, { parameters?: { name: string; in: string }[] }>>
}

export function readReleasedSurface(): string[] {
  return readFileSync(SURFACE_FILE, 'utf8').trim().split(/\r?\n/)
}

/** The surface of this build, in the format of `surface.txt`. */
export async function listSurface(): Promise<string[]> {
  const { path, remove } = temporaryDirectory()
  try {
    return [
      ...listExports(),
      ...listCommands(perdureProgram(), 'command'),
      ...(await listRoutesAndMetrics(path)),
      ...listColumns(path),
    ]
  } finally {
    remove()
  }
}

/** Asks a process in the project's root, where `perdure` resolves to the bundle, as it does for users. */
function listExports(): string[] {
  const cwd = root
  const { exports } = readJson<{ exports: object }>(join(cwd, 'package.json'))
  const entries = Object.keys(exports).map(subpath => posix.join('perdure', subpath))
  const program = `for (const entry of ${JSON.stringify(entries)})
    for (const name of Object.keys(await import(entry))) console.log('export', entry, name)`
  const options = { cwd, env: { ...process.env, NODE_OPTIONS: '' }, encoding: 'utf8' } as const
  return execFileSync(process.execPath, ['--input-type=module', '--eval', program], options)
    .trim()
    .split('\n')
}

function listCommands(parent: Command, prefix: string): string[] {
  return parent.commands.flatMap(command =>
    [command.name(), ...command.aliases()].flatMap(name => {
      const line = `${prefix} ${name}`
      const flags = command
        .createHelp()
        .visibleOptions(command)
        .map(({ long }) => `${line} ${long}`)
      return [line, ...flags, ...listCommands(command, line)]
    }),
  )
}

async function listRoutesAndMetrics(path: string): Promise<string[]> {
  const nothing = defineWorkflow({ type: 'nothing', version: '1', *run() {} })
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [nothing],
    path,
    metrics: true,
    limits: testLimits,
  })
  await runtime.actor(nothing, 'n').start()
  const routes = await listRoutes(runtime)
  const metrics = [...(await runtime.metrics()).matchAll(/^# TYPE (perdure_\S+)/gm)]
  return [...routes, ...metrics.map(([, name]) => `metric ${name}`)]
}

async function listRoutes(runtime: Runtime): Promise<string[]> {
  await using server = createServer(runtime.handler)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/openapi.json`)
  const { paths } = (await response.json()) as OpenApi
  return Object.entries(paths).flatMap(([route, methods]) =>
    Object.entries(methods).flatMap(([method, { parameters = [] }]) => {
      const line = `route ${method} ${route}`
      return [line, ...parameters.filter(one => one.in === 'query').map(({ name }) => `${line} ?${name}`)]
    }),
  )
}

function listColumns(path: string): string[] {
  const database = new Database(join(path, 'journal.db'), { readonly: true })
  const columns = database.prepare('SELECT name FROM pragma_table_info(?)').pluck()
  const lines = ['history', 'actors'].flatMap(view => columns.all(view).map(name => `sql ${view}.${name}`))
  database.close()
  return lines
}
