/**
 * Upgrades a cluster under load, from a built checkout of a release to this one, back, and forth again: `npm run test:upgrade -- DIR`. Its client, its worker and
 * some consumers stay on the release. This process is the outside world, which deduplicates by idempotency key.
 * Once the cluster writes this build's format, the release must refuse it, and `defer` is deployed. At the end, all
 * members lose their disks at once, and every history must be whole.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { isDeepStrictEqual, promisify } from 'node:util'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { shardsIn } from '#runtime/core/shard/directory-mode.ts'
import { shardReports } from '#runtime/tools/cli/sources/shard-reports.ts'
import { withCluster } from '#runtime/tools/cli/sources/source.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { ended, until, untilCostly } from '#test/support/until.ts'
import { upgradeBank } from '../bank/upgrade.ts'
import { perdure as perdureInProcess } from '../cli/in-process.ts'
import { BOOKING_PAYMENTS } from './booking.ts'
import { assertRefuses, perdure, THIS_DIST, TOO_NEW } from './command-line.ts'
import type { Report, Setup } from './program.ts'

assert.ok(process.argv[2], 'expected the directory of a built release')
const OLD_DIST = resolve(process.argv[2], 'dist')
const OLD = pathToFileURL(join(OLD_DIST, 'bundle/index.js')).href
const NEW = new URL('../../../dist/bundle/index.js', import.meta.url).href
const PROGRAM = fileURLToPath(new URL('./program.ts', import.meta.url))
/**
 * By their consumers: only old ones, old and new ones together, an old one beside the local consumers of the new
 * members, and old ones that are killed and replaced.
 */
const GROUPS = ['old', 'mixed', 'local', 'replaced']
const ORDERS_PER_STEP = 30

const directory = mkdtempSync(join(tmpdir(), 'perdure-upgrade-'))
const nats = await startNatsServer()
const IN_CLUSTER = ['--nats', nats.url]
const running = new Set<() => Promise<void>>()
const children: ChildProcess[] = []
const orders: string[] = []
const bookings: string[] = []
/** By who has caused them, and the order. */
const effects = new Map<string, Stamped[]>()
const keys = new Set<string>()
const seen = { counted: 0, repeats: 0, held: 0 }

function note(report: Report & { at: number }): void {
  if (report.kind === 'acknowledged') orders.push(report.order)
  if (report.kind === 'counted') seen.counted += report.count ?? 0
  if (report.kind === 'booked') {
    bookings.push(report.booking)
    seen.held += report.held
  }
  if (report.kind !== 'effect') return
  const { by, order, text, key, at } = report
  if (keys.has(key)) return void seen.repeats++
  keys.add(key)
  effects.set(`${by} ${order}`, [...(effects.get(`${by} ${order}`) ?? []), { text, at }])
}

interface Stamped {
  readonly text: string
  readonly at: number
}

/** In the order in which they happened. The reports of two processes can arrive in another. */
function effectsOf(name: string): string[] {
  return (effects.get(name) ?? []).toSorted((a, b) => a.at - b.at).map(({ text }) => text)
}

async function start(build: string, role: Setup['role'], name = '', defers = false) {
  const child = fork(PROGRAM, [
    JSON.stringify({ build, role, name, defers, isNew: build === NEW, servers: nats.url }),
  ])
  children.push(child)
  const exited = once(child, 'exit')
  const stop = async () => {
    running.delete(stop)
    if (child.connected) child.send('stop')
    assert.equal((await exited)[0], 0, `the ${role} ${name} has failed`)
  }
  running.add(stop)
  child.on('message', note)
  const failed = exited.then(([code]) =>
    assert.fail(`the ${role} ${name} has ended with ${code} at its start`),
  )
  await ended(Promise.race([once(child, 'message'), failed]), `the start of the ${role} ${name}`)
  return { stop, kill: () => running.delete(stop) && child.kill('SIGKILL') }
}

async function underLoad(step: string): Promise<void> {
  const goal = orders.length + ORDERS_PER_STEP
  await until(() => orders.length >= goal || undefined)
  console.log(`${step}: ${orders.length} orders`)
}

interface Member {
  readonly path: string
  stop(): Promise<void>
  kill(): unknown
}

async function replace(members: Member[], build: string, step: string, defers = false): Promise<void> {
  for (const [index, { path, stop }] of members.entries()) {
    await stop()
    members[index] = { path, ...(await start(build, 'member', path, defers)) }
    await underLoad(`${index + 1} of ${members.length} members ${step}`)
  }
}

async function readCheckpoints(): Promise<number[]> {
  const reports = await withCluster({ nats: nats.url }, shardReports)
  return reports.map(({ checkpoint = 0 }) => checkpoint)
}

/** The release must restore this build's backup of a held cluster, and start a member from this build's checkpoints. */
async function rollBack(members: Member[]): Promise<void> {
  const backup = join(directory, 'held backup')
  await perdure(THIS_DIST, 'backup', backup, ...IN_CLUSTER)
  await perdure(OLD_DIST, 'restore', backup, join(directory, 'restored'))
  const earlier = await readCheckpoints()
  await untilCostly(
    async () => (await readCheckpoints()).every((at, shard) => at > earlier[shard]!) || undefined,
  )
  // The first member loses its disk.
  members[0] = { ...members[0]!, path: join(directory, 'empty') }
  await replace(members, OLD, 'rolled back')
}

/** The release must refuse the cluster, a member's journal and the backup. */
async function assertReleaseRefuses(members: Member[]): Promise<void> {
  const { path, stop } = members[0]!
  await stop()
  for (const name of [path, join(directory, 'new')]) {
    const setup = JSON.stringify({ build: OLD, role: 'member', name, servers: nats.url })
    await assert.rejects(promisify(execFile)(process.execPath, [PROGRAM, setup]), { stderr: TOO_NEW })
  }
  assert.notDeepEqual(shardsIn(path), [])
  for (const shard of shardsIn(path))
    await assertRefuses(OLD_DIST, 'stats', '--path', join(path, `shard-${shard}`))
  members[0] = { path, ...(await start(NEW, 'member', path)) }
  await underLoad('the release refused')
}

/** Call this function once the load has ended. Beside the load, the restore of thousands of blobs takes very long. */
async function assertReleaseRefusesBackups(): Promise<void> {
  const backup = join(directory, 'raised backup')
  await assertRefuses(OLD_DIST, 'backup', backup, ...IN_CLUSTER)
  await perdure(THIS_DIST, 'backup', backup, ...IN_CLUSTER)
  await assertRefuses(OLD_DIST, 'restore', backup, join(directory, 'refused'))
  await perdure(THIS_DIST, 'restore', backup, '--cluster-name', 'restored', ...IN_CLUSTER)
  await assertRefuses(
    OLD_DIST,
    'backup',
    join(directory, 'refused'),
    '--cluster-name',
    'restored',
    ...IN_CLUSTER,
  )
}

async function isUpgraded(): Promise<boolean> {
  const { format, members } = await withCluster({ nats: nats.url }, cluster => cluster.tables())
  const counts = members.map(({ owns }) => owns.length)
  return format?.written === CURRENT_FORMAT && Math.max(...counts) - Math.min(...counts) <= 1
}

/** No booking's charge ends before the cashier starts, so until then all their events are held. */
async function deployDefer(members: Member[]): Promise<void> {
  await replace(members, NEW, "with 'defer'", true)
  const guest = await start(OLD, 'guest')
  await until(() => seen.held >= 100 || undefined)
  members.pop()?.kill()
  await underLoad('a member killed, with deferred events')
  await start(OLD, 'cashier')
  await replace(members, NEW, 'restarted while those are applied', true)
  await guest.stop()
}

/** The release must continue a held directory, also the events that this build has deferred there. */
async function rollBackDirectory(): Promise<void> {
  const program = fileURLToPath(new URL('./embedded-program.ts', import.meta.url))
  const path = join(directory, 'embedded')
  const run = (build: string, step: string) =>
    promisify(execFile)(process.execPath, [program, build, path, step])
  await run(OLD, 'start')
  await perdure(THIS_DIST, 'format', 'hold', '--path', path)
  await run(NEW, 'defer')
  assert.deepEqual(JSON.parse((await run(OLD, 'pay')).stdout), BOOKING_PAYMENTS)
  console.log('the release continues a held directory that this build has written')
}

/** Waits until the doctor's report matches. Its exit code also depends on findings that do not matter here. */
async function untilDoctorSays(pattern: RegExp): Promise<void> {
  let report = ''
  const isReported = async () => {
    const { stdout, stderr } = await perdureInProcess(undefined, 'doctor', ...IN_CLUSTER)
    report = stdout + stderr
    return pattern.test(report) || undefined
  }
  await untilCostly(isReported, () => `no line matches ${pattern} in\n${report}`)
}

/** The release has purged the log, so only this build's checkpoints can have the histories of the first orders. */
async function loseAllDisks(members: Member[]): Promise<void> {
  await untilDoctorSays(/^good +histories in NATS/m)
  for (const { kill } of members) kill()
  const paths = members.map((_, index) => join(directory, `empty-${index}`))
  await Promise.all(paths.map(path => start(NEW, 'member', path, true)))
  await underLoad('all disks lost')
  const checked = [...orders]
  await withCluster({ nats: nats.url }, async ({ api }) => {
    for (const order of checked) {
      const seqs = (await api.history({ address: `order/${order}` })).map(({ seq }) => seq)
      assert.ok(
        seqs.length > 0 && seqs.every((seq, index) => seq === index + 1),
        `${order} has the entries ${seqs}`,
      )
    }
  })
  console.log(`the histories of ${checked.length} orders are whole`)
}

async function upgrade(): Promise<void> {
  const members: Member[] = []
  for (const path of ['a', 'b', 'c'].map(name => join(directory, name)))
    members.push({ path, ...(await start(OLD, 'member', path)) })
  await start(OLD, 'worker')
  const consumers = await Promise.all(GROUPS.map(group => start(OLD, 'consumer', group)))
  const client = await start(OLD, 'client')
  await start(NEW, 'consumer', 'mixed')
  await underLoad('on the release')
  await perdure(THIS_DIST, 'format', 'hold', ...IN_CLUSTER)
  await replace(members, NEW, 'upgraded under a hold')
  await untilDoctorSays(/histories in NATS +from format 14, they will take about [\d,]+ bytes/)
  await rollBack(members)
  await untilDoctorSays(/4 of 4 shard logs are purged/)
  await perdure(THIS_DIST, 'format', 'release', ...IN_CLUSTER)
  await replace(members, NEW, 'upgraded')
  await until(async () => (await isUpgraded()) || undefined)
  await underLoad(`format ${CURRENT_FORMAT}, with even shards`)
  await assertReleaseRefuses(members)
  consumers.at(-1)?.kill()
  await underLoad('a consumer killed')
  await start(NEW, 'consumer', 'replaced')
  await underLoad('the consumer replaced')
  await deployDefer(members)
  await loseAllDisks(members)
  await client.stop()
  const expected = new Map(
    orders.flatMap(order => [
      [`worker ${order}`, [`basket ${order}`]],
      ...GROUPS.map((group): [string, string[]] => [
        `${group} ${order}`,
        [`basket ${order}`, `invoice ${order}`],
      ]),
    ]),
  )
  for (const booking of bookings) expected.set(`cashier ${booking}`, BOOKING_PAYMENTS)
  const effectCount = [...expected.values()].flat().length
  await until(() => keys.size >= effectCount || undefined)
  await Promise.all([...running].map(stop => stop()))
  const wrong = [...new Set([...effects.keys(), ...expected.keys()])].filter(
    name => !isDeepStrictEqual(effectsOf(name), expected.get(name)),
  )
  assert.deepEqual(
    wrong.map(name => `${name}: ${effectsOf(name)}`),
    [],
  )
  assert.equal(seen.counted, orders.length)
  console.log(
    `nothing lost or doubled: ${orders.length} orders, ${bookings.length} bookings with ${seen.held} deferred events, ` +
      `${keys.size} effects, ${seen.repeats} repeats under their keys`,
  )
}

try {
  await rollBackDirectory()
  await upgrade()
  await assertReleaseRefusesBackups()
} finally {
  // After a failure, a client would wait for the members forever, and so hide the error.
  for (const child of children) child.kill('SIGKILL')
  await nats.stop()
  rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
}
await upgradeBank(OLD)
