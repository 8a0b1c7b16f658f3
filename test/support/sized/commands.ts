/**
 * Runs each command of the command line on a runtime with data of ordinary size, times `scale`: states of 200 lines, a conversation of
 * 40 messages, errors of 50 lines, 300 actors and 1,000 dead letters.
 */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import type { Command } from 'commander'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import { perdureProgram } from '#runtime/tools/cli/program.ts'
import { call, loadsModule } from '#test/scenarios/cli/in-process.ts'
import { Running, type Seen } from '#test/scenarios/cli/terminal.ts'
import { bundled } from '../bundled.ts'
import { testLimits } from '../timeouts.ts'
import { until } from '../until.ts'
import { type CartInput, cart, chat, row } from './actors.ts'

export interface Measured extends Seen {
  readonly label: string
  /** Of the command's process, with its start. */
  readonly cpuMs: number
  readonly runtimeCpuMs: number
}

/** They serve until they are stopped, or show nothing of actors. */
const LEFT_OUT =
  /^(demo|init|run|dev|console|members|shards|drain|format|accept-history-loss|permissions|complet\w+)$/
const READS =
  /^(get|why|history|timeline|watch|export|list|mentions|audit|stats|system|doctor|verify|backup|restore|problems (list|show)|dead (list|count|show))$/
/** Their lines are cut to a terminal's width, so they run with and without one. */
const FITTED = /^(history|list|dead list)$/
const SUBJECTS = ['cart/retrying', 'cart/failed', 'chat/long']

export const ACTORS_MODULE = new URL('./actors.ts', import.meta.url)

interface Scene {
  /** The built form of `ACTORS_MODULE`, for `verify`. Default: one that contains the source of Perdure. */
  readonly actorsModule: string | undefined
  readonly runtime: EmbeddedRuntime
  readonly path: string
  readonly scale: number
  /**
   * The CPU time of a start of the program. If it is known, commands are called in process, and it is added to their
   * own.
   */
  startCpuMs?: number
}

/** The first is `--version`, which only starts the program. */
export async function* measureCommands(
  directory: string,
  scale: number,
  { isInProcess = false, actorsModule }: { isInProcess?: boolean; actorsModule?: string } = {},
): AsyncGenerator<Measured> {
  const path = join(directory, `data-${scale}`)
  const options = { path, limits: testLimits, logger: { warn() {}, error() {} } }
  await using runtime = await createRuntime({ ...options, actors: [cart, row, chat], queues: 'elsewhere' })
  const scene: Scene = { runtime: runtime as EmbeddedRuntime, path, scale, actorsModule }
  await fill(scene)
  // Fills the compile cache.
  await measure(scene, 'stats', ['stats'], false)
  const start = await measure(scene, '--version', ['--version'], false)
  yield start
  if (isInProcess) {
    scene.startCpuMs = start.cpuMs
    // Loads the program.
    await call(path, ['stats'])
  }
  const all = leaves(perdureProgram(), []).filter(([name]) => !LEFT_OUT.test(name))
  // The changes come last, since they use up the problems.
  for (const [name, command] of all.sort(([a], [b]) => Number(READS.test(b)) - Number(READS.test(a))))
    for (const words of await argumentsOf(scene, name, command)) {
      const shown = words.flatMap(word =>
        SUBJECTS.includes(word) ? word : (/^(--why|retrying|failed|deadLetter)/.exec(word)?.[0] ?? []),
      )
      const label = [name, ...shown].join(' ')
      const line = [...name.split(' '), ...words]
      yield await measure(scene, label, line, true)
      if (FITTED.test(name)) yield await measure(scene, `${label} | cat`, line, false)
      // `pause` would wait for its attempt.
      if (name === 'beat') await runtime.actor(cart, name).terminate('a test')
    }
}

function leaves(command: Command, names: readonly string[]): [string, Command][] {
  if (command.commands.length === 0) return [[names.join(' '), command]]
  return command.commands.flatMap(inner => leaves(inner, [...names, inner.name()]))
}

async function fill(scene: Scene): Promise<void> {
  const { runtime, scale, path } = scene
  const times = (count: number, run: (n: number) => Promise<unknown>) =>
    Promise.all(Array.from({ length: count * scale }, (_, n) => run(n)))
  for (const fate of ['retrying', 'failed'] as const) await startCart(scene, fate, fate)
  await times(300, n => runtime.actor(row, `r-${n}`).send({ type: 'ADD' }))
  await times(50, () => runtime.actor(cart, 'retrying').send({ type: 'ADD', note: 'Grüße! '.repeat(50) }))
  for (let n = 0; n < 10 * scale; n++) await startCart(scene, `letters-${n}`, 'letters')
  await until(async () => (await runtime.api.stats()).deadLetters === 1_000 * scale || undefined)
  for (let n = 0; n < 20 * scale; n++)
    await runtime.actor(chat, 'long').ask({ type: 'MESSAGE', message: `question ${n}` }, { until: 'idle' })
  await runtime.backup(`${path}-backup`)
}

async function startCart({ runtime, scale }: Scene, key: string, fate?: CartInput['fate']): Promise<string> {
  const actor = runtime.actor(cart, key)
  await actor.start({ scale, fate })
  if (fate === 'failed') await assert.rejects(actor.output())
  if (fate === 'retrying' || fate === 'inDoubt')
    await until(async () => (await actor.pending())[0]?.lastError)
  if (fate === 'inDoubt') await actor.terminate('a test')
  return actor.id
}

/** The arguments of each run of a command. They are chosen by their names, so a new command with known ones needs no edit. */
async function argumentsOf(scene: Scene, name: string, command: Command): Promise<string[][]> {
  const { path, scale } = scene
  const input = JSON.stringify({ scale })
  const optional: Record<string, () => string[][]> = {
    start: () => [[input]],
    'schedule set': () => [[input, '--missed=last']],
    list: () => [[], ['--why']],
    verify: () => [['--actors', scene.actorsModule ?? bundled(ACTORS_MODULE)]],
    restore: () => [[`${path}-restored`]],
    'dead retry': () => [['--all']],
    'dead drop': () => [['--all']],
    'problems settle': () => [['--all']],
    'problems close': () => [['--all']],
  }
  let lines: string[][] = [[]]
  for (const argument of command.registeredArguments.filter(({ required }) => required)) {
    const values = await valuesOf(scene, name, argument.name())
    lines = lines.flatMap(line => values.map(value => [...line, value]))
  }
  const hasLimit = command.options.some(({ long }) => long === '--limit')
  const everything = hasLimit ? ['--limit', name === 'timeline' ? '1000' : '100000'] : []
  // The rows that these end are not those of the dead letters.
  const some = /^batch (cancel|terminate)$/.test(name) ? ['--prefix', name] : []
  if (some.length > 0)
    await Promise.all(
      Array.from({ length: 100 * scale }, (_, n) =>
        scene.runtime.actor(row, `${name}-${n}`).send({ type: 'ADD' }),
      ),
    )
  return lines.flatMap(line =>
    (optional[name]?.() ?? [[]]).map(more => [...line, ...more, ...some, ...everything]),
  )
}

async function valuesOf(scene: Scene, name: string, argument: string): Promise<string[]> {
  const { api } = scene.runtime
  if (/^(actors?|what)$/.test(argument)) {
    if (READS.test(name)) return name === 'watch' ? SUBJECTS.slice(0, 1) : SUBJECTS
    if (name === 'start') return ['cart/new']
    if (name === 'release') return ['cart/quarantine']
    return [await startCart(scene, name, /^(settle|retry)$/.test(name) ? 'retrying' : undefined)]
  }
  if (argument === 'problem') {
    const changed = name === 'problems close' ? 'inDoubt' : 'retrying'
    if (changed === 'inDoubt') await startCart(scene, 'in-doubt', changed)
    const { problems } = await api.problems({})
    const kinds = READS.test(name) ? ['retrying', 'failed', 'deadLetter'] : [changed]
    return kinds.map(kind => problems.find(problem => problem.kind === kind)!.id)
  }
  if (argument === 'token') {
    await startCart(scene, name, 'queued')
    return (await api.poll({ queue: 'depot' })).map(({ token }) => token)
  }
  if (name === 'dead show') return (await api.deadLetters({ limit: 1 })).map(({ id }) => id)
  const constants: Record<string, string> = {
    ...{ event: 'ADD', reason: 'a test', call: 'charge', outcome: 'sameKey', seq: '1', key: 'copy' },
    text: 'question',
    ...{ id: 'yearly', cron: '0 3 1 1 *', from: '2020-01-01T00:00:00Z', to: '2023-01-01T00:00:00Z' },
    type: name.startsWith('batch') ? 'row' : 'cart',
    backup: `${scene.path}-backup`,
    dir: `${scene.path}-${name === 'verify' ? 'backup' : 'copy'}`,
  }
  return [constants[argument] ?? assert.fail(`'${name}' needs a value for <${argument}>`)]
}

async function measure(scene: Scene, label: string, words: string[], isTerminal: boolean): Promise<Measured> {
  const { path, startCpuMs } = scene
  const isStarted = startCpuMs === undefined || words[0] === 'watch' || loadsModule(words)
  const before = process.cpuUsage()
  const seen = await (isStarted ? runProgram : call)(path, words, isTerminal)
  const { user, system } = process.cpuUsage(before)
  const cpuMs = seen.cpuMs + (isStarted ? 0 : startCpuMs)
  return { ...seen, label, cpuMs, runtimeCpuMs: Math.round((user + system) / 1_000) }
}

async function runProgram(path: string, words: string[], isTerminal: boolean) {
  const running = new Running(path, words, undefined, {
    NODE_OPTIONS: `--import ${new URL('./measuring.ts', import.meta.url)}`,
    NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE ?? join(dirname(path), 'compile-cache'),
    AS_TERMINAL: isTerminal ? '1' : '',
  })
  if (words[0] === 'watch') await running.printed(/./)
  const seen = await (words[0] === 'watch' ? running.stop('SIGINT') : running.ended())
  const [stderr = '', cpu] = seen.stderr.split(/\nCPU (?=\d+$)/)
  return { ...seen, stderr, cpuMs: Number(cpu) }
}
