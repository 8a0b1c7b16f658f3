/**
 * Runs the order service on three hosts, through faults of the network and of whole machines (test/README.md). Each
 * round gets network, mount and process namespaces of its own.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { findInstalledServer } from '#runtime/tools/testing/nats-server/find-server.ts'
import { onPath } from '#test/support/programs.ts'
import { root } from '#test/support/root.ts'
import { planOf, roundOf, USAGE } from './plans.ts'

const ROUND = fileURLToPath(new URL('./round.ts', import.meta.url))
const ROUND_MS_MAX = 15 * 60_000
const TIMELINES = join(root, 'dist/timelines')
const NAMESPACES = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
/** Debian's package of each program. */
const PACKAGES = {
  unshare: 'util-linux',
  ip: 'iproute2',
  nft: 'nftables',
  openssl: 'openssl',
  vde_switch: 'vde-switch',
  wirefilter: 'vde-wirefilter',
}

const { values, positionals } = parseArgs({
  options: { seed: { type: 'string' }, check: { type: 'boolean' }, help: { type: 'boolean' } },
  allowPositionals: true,
})
const rounds = values.seed === undefined ? positionals : [roundOf(Number(values.seed))]
if (!values.check && (rounds.length === 0 || !rounds.every(planOf))) {
  console.error(`usage: run.ts ROUND… | --seed SEED | --check\n${USAGE}`)
  process.exit(2)
}

const server = await findInstalledServer()
const needs = findUnmetNeeds()
if (needs.length > 0) {
  console.error(`The tests of the network need:\n${needs.map(need => `- ${need}`).join('\n')}`)
  process.exit(2)
}

const stop = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => stop.abort())
for (const round of rounds) if (stop.signal.aborted || !(await runRound(round))) process.exitCode = 1

function findUnmetNeeds(): string[] {
  if (process.platform !== 'linux') return ['Linux']
  const missing = Object.entries(PACKAGES).flatMap(([program, name]) =>
    onPath(program).some(existsSync) ? [] : name,
  )
  const mayUnshare = spawnSync('unshare', [...NAMESPACES, 'true']).status === 0
  return [
    ...(mayUnshare ? [] : ['root, to make namespaces; a container must be privileged']),
    ...(missing.length === 0 ? [] : [`more programs: apt-get install ${missing.join(' ')}`]),
    ...(server ? [] : ["nats-server: run 'npm run test:install', or set PERDURE_NATS_SERVER"]),
  ]
}

async function runRound(round: string): Promise<boolean> {
  const directory = mkdtempSync(join(tmpdir(), 'perdure-network-'))
  const timeline = join(TIMELINES, `${round}.${Date.now()}.log`)
  mkdirSync(TIMELINES, { recursive: true })
  writeFileSync(timeline, '')
  const command = [process.execPath, ...process.execArgv, ROUND, round, directory, timeline]
  const child = spawn('unshare', [...NAMESPACES, ...command], {
    env: { ...process.env, PERDURE_NATS_SERVER: resolve(server!.path) },
    stdio: ['ignore', 'inherit', 'inherit'],
    timeout: ROUND_MS_MAX,
    killSignal: 'SIGKILL',
  })
  stop.signal.onabort = () => child.kill('SIGKILL')
  const [code] = await once(child, 'close')
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
  if (code === null) console.log(`${round}: FAILED, since it was stopped before its end`)
  console.log(`  timeline: ${timeline}`)
  return code === 0
}
