/**
 * The peers bench: a workflow of four steps on Perdure, Restate and DBOS, the same steps as an XState machine on
 * Perdure and Restate, and empty jobs through one queue on Perdure and on BullMQ. All of them sync every write. Each
 * measurement has new processes and new data, and the systems take turns. `--cases` chooses among `workflow`, `machine`
 * and `queue`.
 *
 * The peers are installed into a cache directory on first use. Redis comes from the PATH, or else from micromamba.
 * DBOS uses the PostgreSQL of the tests, with the server's default settings.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { startPostgres } from '#test/support/postgres.ts'
import { cachedProgram, onPath } from '#test/support/programs.ts'
import { until } from '#test/support/until.ts'
import type { Bench } from '../bench.ts'
import { median, round } from '../statistics.ts'
import type { ProgramName, Settings } from './programs.ts'

const ROUNDS = 3
const PACKAGES = {
  '@dbos-inc/dbos-sdk': '5.3.0',
  '@restatedev/restate-server': '1.8.1',
  '@restatedev/restate-sdk': '1.17.2',
  '@restatedev/restate-sdk-clients': '1.17.2',
  '@restatedev/xstate': '0.5.2',
  xstate: '5.33.5',
  bullmq: '6.9.0',
  ioredis: '6.2.0',
}
const peers = cachedProgram('peers')
const host = '127.0.0.1'

type Trial = Pick<Settings, 'path' | 'scale'>
/** Resolves with a rate a second. */
type Measure = (trial: Trial) => Promise<number>

/** `toPeer` is the ratio to the first system of a comparison. */
const COMPARISONS: Record<string, Record<string, Measure>> = {
  workflow: {
    'Restate 1.8, HTTP': trial => restateOrders('restateService', 'restateWorkflow', trial),
    'DBOS 5, embedded': dbosOrders,
    'Perdure, HTTP': trial => perdureHttpOrders('perdureServer', trial),
    'Perdure, embedded': trial => rateOf('perdureOrders', trial),
  },
  machine: {
    // With all orders, one round would take minutes.
    'Restate 1.8 with @restatedev/xstate 0.5, HTTP': trial =>
      restateOrders('restateMachineService', 'restateMachine', { ...trial, scale: trial.scale / 6 }),
    'Perdure, HTTP': trial => perdureHttpOrders('perdureMachineServer', trial),
  },
  queue: {
    'BullMQ 6': bullmqJobs,
    'Perdure, HTTP': trial => rateOf('perdureJobs', { ...trial, isOverHttp: true }),
    'Perdure, socket': trial => rateOf('perdureJobs', trial),
  },
}

export const peersBench: Bench = {
  name: 'peers',
  question: `workflows, machines and jobs a second with 128 in flight, the median of ${ROUNDS} rounds`,
  async *run({ directory, scale = 1, cases, progress }) {
    const unknown = cases?.find(name => !Object.hasOwn(COMPARISONS, name))
    if (unknown !== undefined)
      throw new Error(`--cases: expected some of ${Object.keys(COMPARISONS).join(', ')}, found '${unknown}'`)
    install(progress)
    for (const [work, systems] of Object.entries(COMPARISONS)) {
      if (cases !== undefined && !cases.includes(work)) continue
      const results = Object.entries(systems).map(([system, measure]) => ({
        system,
        measure,
        rates: [] as number[],
      }))
      for (let n = 1; n <= ROUNDS; n++)
        for (const { system, measure, rates } of results) {
          progress(`${work}, round ${n}: ${system}`)
          const path = mkdtempSync(join(directory, work))
          rates.push(await measure({ path, scale }))
          rmSync(path, { recursive: true })
        }
      for (const { system, rates } of results) {
        const ratios = rates.map((rate, n) => rate / results[0]!.rates[n]!)
        yield { bench: 'peers', work, system, perSecond: round(median(rates)), toPeer: round(median(ratios)) }
      }
    }
  },
}

function install(progress: (what: string) => void): void {
  const options = { cwd: peers, stdio: ['ignore', 'ignore', 'inherit'] satisfies ('ignore' | 'inherit')[] }
  progress(`installing the peers into ${peers}`)
  mkdirSync(peers, { recursive: true })
  writeFileSync(join(peers, 'package.json'), JSON.stringify({ private: true, dependencies: PACKAGES }))
  execFileSync('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'], options)
  if (findRedis() !== undefined) return
  if (!onPath('micromamba').some(existsSync))
    throw new Error('BullMQ needs Redis: put redis-server on the PATH, or micromamba, which then installs it')
  execFileSync('micromamba', ['create', '-y', '-p', './redis', '-c', 'conda-forge', 'redis-server'], options)
}

function findRedis(): string | undefined {
  return [...onPath('redis-server'), join(peers, 'redis/bin/redis-server')].find(existsSync)
}

async function perdureHttpOrders(program: ProgramName, trial: Trial): Promise<number> {
  await using server = await start(program, trial)
  return await rateOf('httpOrders', { ...trial, port: server.result, api: 'perdure' })
}

async function restateOrders(program: ProgramName, api: Settings['api'], trial: Trial): Promise<number> {
  const [node, admin, port] = [await freePort(), await freePort(), await freePort()]
  const folder = `node_modules/@restatedev/restate-server-${process.platform}-${process.arch}`
  const args = [
    '--base-dir',
    trial.path,
    '--listen-mode',
    'tcp',
    '--bind-ip',
    host,
    '--bind-port',
    String(node),
  ]
  await using _ = await startServer(join(peers, folder, 'bin/restate-server'), args, admin, {
    RESTATE_DISABLE_TELEMETRY: 'true',
    RESTATE_ADVERTISED_HOST: host,
    RESTATE_ADMIN__BIND_ADDRESS: `${host}:${admin}`,
    RESTATE_INGRESS__BIND_ADDRESS: `${host}:${port}`,
  })
  await using service = await start(program, trial)
  const post = async (url: string, body: object) => {
    const headers = { 'content-type': 'application/json' }
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
    if (!response.ok) throw new Error(await response.text())
    return true as const
  }
  await until(() => post(`http://${host}:${admin}/deployments`, { uri: `http://${host}:${service.result}` }))
  const handler = api === 'restateMachine' ? 'create' : 'run'
  await until(() => post(`http://${host}:${port}/order/first/${handler}`, { orderId: 'first' }))
  return await rateOf('httpOrders', { ...trial, port, api })
}

async function dbosOrders(trial: Trial): Promise<number> {
  const postgres = await startPostgres([])
  try {
    return await rateOf('dbosOrders', { ...trial, databaseUrl: postgres.url })
  } finally {
    await postgres.stop()
  }
}

async function bullmqJobs(trial: Trial): Promise<number> {
  const port = await freePort()
  const settings = { bind: host, port, dir: trial.path, save: '', appendonly: 'yes', appendfsync: 'always' }
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)])
  await using _ = await startServer(findRedis()!, args, port)
  return await rateOf('bullmqJobs', { ...trial, port })
}

async function rateOf(name: ProgramName, settings: Omit<Settings, 'peers'>): Promise<number> {
  await using program = await start(name, settings)
  return program.result
}

async function start(name: ProgramName, settings: Omit<Settings, 'peers'>) {
  const args = [name, JSON.stringify({ peers, ...settings })]
  const child = await ChildProgram.start(new URL('./programs.ts', import.meta.url), args, {
    env: { RESTATE_LOGGING: 'ERROR' },
  })
  return { result: Number(await child.ready()), [Symbol.asyncDispose]: () => child.end() }
}

/** Resolves once the server accepts connections at `port`. */
async function startServer(file: string, args: string[], port: number, env = {}): Promise<AsyncDisposable> {
  const server = spawn(file, args, { stdio: 'ignore', env: { ...process.env, ...env } })
  await once(server, 'spawn')
  const exit = once(server, 'exit')
  const stop = async () => {
    server.kill('SIGKILL')
    await exit
  }
  const accepts = async () => {
    const socket = connect(port, host)
    await once(socket, 'connect')
    return socket.destroy()
  }
  const ended = exit.then(([code]) => Promise.reject(new Error(`${file} ended with ${code}`)))
  await Promise.race([until(accepts), ended]).catch(error => stop().then(() => Promise.reject(error)))
  return { [Symbol.asyncDispose]: stop }
}
