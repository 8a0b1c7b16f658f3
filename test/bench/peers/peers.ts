/**
 * The peers bench: a workflow of four steps on Perdure and on Restate, and empty jobs through one queue on Perdure and
 * on BullMQ. All of them sync every write. Each measurement has new processes and new data, and the systems take turns.
 *
 * The peers are installed into a cache directory on first use. Redis comes from the PATH, or else from micromamba.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { freePort } from '../../../runtime/tools/testing/nats-server/start-server.js'
import { ChildProgram } from '../../support/child-program.js'
import { cachedProgram, onPath } from '../../support/programs.js'
import { until } from '../../support/until.js'
import type { Bench } from '../bench.js'
import { median, round } from '../statistics.js'
import type { ProgramName, Settings } from './programs.js'

const ROUNDS = 3
const PACKAGES = {
  '@restatedev/restate-server': '1.8.1',
  '@restatedev/restate-sdk': '1.17.2',
  bullmq: '6.9.0',
  ioredis: '6.2.0',
}
const peers = cachedProgram('peers')
const host = '127.0.0.1'

/** Resolves with a rate a second. */
type Measure = (path: string) => Promise<number>

/** In each comparison the first system is the peer. */
const COMPARISONS: Record<string, Record<string, Measure>> = {
  workflow: {
    'Restate 1.8, HTTP': restateOrders,
    'Perdure, HTTP': perdureHttpOrders,
    'Perdure, embedded': path => rateOf('perdureOrders', { path }),
  },
  queue: {
    'BullMQ 6': bullmqJobs,
    'Perdure, HTTP': path => rateOf('perdureJobs', { path, isOverHttp: true }),
    'Perdure, socket': path => rateOf('perdureJobs', { path }),
  },
}

export const peersBench: Bench = {
  name: 'peers',
  question: `workflows and jobs a second with 128 in flight, the median of ${ROUNDS} rounds`,
  async *run({ directory, progress }) {
    install(progress)
    for (const [work, systems] of Object.entries(COMPARISONS)) {
      const results = Object.entries(systems).map(([system, measure]) => ({
        system,
        measure,
        rates: [] as number[],
      }))
      for (let n = 1; n <= ROUNDS; n++)
        for (const { system, measure, rates } of results) {
          progress(`${work}, round ${n}: ${system}`)
          const path = mkdtempSync(join(directory, work))
          rates.push(await measure(path))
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

async function perdureHttpOrders(path: string): Promise<number> {
  await using server = await start('perdureServer', { path })
  return await rateOf('httpOrders', {
    path,
    port: server.result,
    route: '/actors/order/KEY/start?until=done',
  })
}

async function restateOrders(path: string): Promise<number> {
  const [node, admin, port] = [await freePort(), await freePort(), await freePort()]
  const folder = `node_modules/@restatedev/restate-server-${process.platform}-${process.arch}`
  const args = ['--base-dir', path, '--listen-mode', 'tcp', '--bind-ip', host, '--bind-port', String(node)]
  await using _ = await startServer(join(peers, folder, 'bin/restate-server'), args, admin, {
    RESTATE_DISABLE_TELEMETRY: 'true',
    RESTATE_ADVERTISED_HOST: host,
    RESTATE_ADMIN__BIND_ADDRESS: `${host}:${admin}`,
    RESTATE_INGRESS__BIND_ADDRESS: `${host}:${port}`,
  })
  await using service = await start('restateService', { path })
  const post = async (url: string, body: object) => {
    const headers = { 'content-type': 'application/json' }
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
    if (!response.ok) throw new Error(await response.text())
    return true as const
  }
  await until(() => post(`http://${host}:${admin}/deployments`, { uri: `http://${host}:${service.result}` }))
  await until(() => post(`http://${host}:${port}/order/first/run`, { orderId: 'first' }))
  return await rateOf('httpOrders', { path, port, route: '/order/KEY/run' })
}

async function bullmqJobs(path: string): Promise<number> {
  const port = await freePort()
  const settings = { bind: host, port, dir: path, save: '', appendonly: 'yes', appendfsync: 'always' }
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)])
  await using _ = await startServer(findRedis()!, args, port)
  return await rateOf('bullmqJobs', { path, port })
}

async function rateOf(name: ProgramName, settings: Omit<Settings, 'peers'>): Promise<number> {
  await using program = await start(name, settings)
  return program.result
}

async function start(name: ProgramName, settings: Omit<Settings, 'peers'>) {
  const args = [name, JSON.stringify({ peers, ...settings })]
  const child = await ChildProgram.start(new URL('./programs.js', import.meta.url), args, {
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
