/** The command line against a cluster with real members and a real server. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { after, before, type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { assign } from '#cluster/members/assignment.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { assertGolden } from '#test/scenarios/cli/golden.ts'
import { perdure as call } from '#test/scenarios/cli/in-process.ts'
import { Running } from '#test/scenarios/cli/terminal.ts'
import { untilCostly } from '#test/support/until.ts'

const cli = fileURLToPath(new URL('../../../dist/bundle/main.js', import.meta.url))
const definitions = new URL('../../support/http-fixture.ts', import.meta.url).href

interface Printed {
  readonly code: number | null
  readonly out: string
  readonly err: string
  /** With --json: the parsed value of each line. */
  readonly lines: readonly Record<string, unknown>[]
}

let server: NatsServer
let directory: string
const members: ChildProcess[] = []

async function perdure(...args: string[]): Promise<Printed> {
  const { code, stdout: out, stderr: err } = await call(undefined, ...args)
  const lines = args.includes('--json') && out !== '' ? out.trim().split('\n') : []
  return { code, out, err, lines: lines.map(line => JSON.parse(line)) }
}

async function startMember(id: string, ...more: string[]): Promise<{ banner: string; member: ChildProcess }> {
  const args = ['run', './actors.mjs', '--path', id, '--member', id, '--shards', '4', ...more]
  const member = spawn(process.execPath, [cli, ...args], {
    cwd: directory,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  members.push(member)
  const [banner] = (await once(createInterface(member.stdout), 'line')) as [string]
  assert.match(
    banner,
    new RegExp(`runs parcel@2, strict@1 on .*${id}, cluster at ${server.url}.*, pid ${member.pid}`),
  )
  return { banner, member }
}

/** The output without the parts that vary between runs: numbers, server names, column widths. */
function shapeOf(text: string): string {
  return text
    .replaceAll(hostname(), 'HOST')
    .replace(/\bserver [A-Z0-9]{20,}/g, 'server NAME')
    .replace(/-?\d+([.,:TZ-]+\d+)*Z?/g, 'N')
    .replace(/(ahead of|behind) the servers'/g, "off the servers'")
    .replace(/ {2,}/g, '  ')
    .replace(/─+/g, '─')
}

/** Polls `perdure shards` until the predicate holds for every shard. */
async function shardsOnce(holds: (shard: Record<string, unknown>) => boolean): Promise<Printed> {
  let printed: Printed | undefined
  return await untilCostly(
    async () => {
      printed = await perdure('shards', '--json')
      return printed.code === 0 && printed.lines.every(holds) ? printed : undefined
    },
    () => `${printed?.out}${printed?.err}`,
  )
}

/** Repeats a report until it passes the check, since it rightly names a member whose reply or heartbeat is late on a busy machine. */
function untilReported(args: readonly string[], check: (printed: Printed) => void): Promise<unknown> {
  return untilCostly(async () => {
    check(await perdure(...args))
    return true
  })
}

/** Polls until no shard reports a problem. */
const settledShards = () => shardsOnce(one => one.problem === undefined)

/** Polls until no standby lags behind its shard's owner. */
const untilLevel = () => shardsOnce(one => one.lag === 0)

before(async () => {
  server = await startNatsServer()
  directory = await mkdtemp(join(tmpdir(), 'perdure-cluster-cli-'))
  delete process.env.PERDURE_PATH
  process.env.NATS_URL = server.url
  await writeFile(
    join(directory, 'actors.mjs'),
    `export { parcel, strict } from ${JSON.stringify(definitions)}\n`,
  )
})
after(async () => {
  for (const member of members) {
    if (member.exitCode !== null) continue
    member.kill('SIGTERM')
    await once(member, 'exit')
  }
  await server.stop()
  await rm(directory, { recursive: true, maxRetries: 20 })
})

test('a missing cluster or an unreachable server is reported with exit code 3', async () => {
  const printed = await perdure('members', '--json')
  assert.equal(printed.code, 3)
  assert.match(printed.err, /StreamMismatch.*PERDURE_COMMANDS/)
  process.env.NATS_URL = 'nats://127.0.0.1:1'
  const away = await perdure('shards')
  assert.deepEqual([away.code, away.out], [3, ''])
  assert.match(away.err, /nats:\/\/127\.0\.0\.1:1/)
  const demo = await new Running(
    undefined,
    ['demo', '--cluster', '2', '--nats', 'nats://127.0.0.1:1'],
    directory,
  ).ended()
  assert.equal(demo.code, 3)
  assert.match(demo.stderr, /NATS at nats:\/\/127\.0\.0\.1:1: .*connection refused/)
  process.env.NATS_URL = server.url
})

test('members share the shards, commands find their actors, and a drained member owns none', async () => {
  const { banner } = await startMember('a1', '--http', '0', '--metrics', '--stately', '0')
  await startMember('a2')
  // All shards also have an owner before a1 begins to hand some over.
  const owners = assign([{ id: 'a1' }, { id: 'a2' }], 4).map(one => one.owner)
  const rows = await shardsOnce(one => one.problem === undefined && one.owner === owners[Number(one.shard)])
  assert.deepEqual(
    rows.lines.map(one => one.shard),
    [0, 1, 2, 3],
  )
  const listed = await perdure('members', '--json')
  assert.deepEqual(
    listed.lines.map(one => [one.id, one.draining]),
    [
      ['a1', false],
      ['a2', false],
    ],
  )
  const owned = listed.lines.flatMap(one => one.owns as number[])
  assert.deepEqual(owned.sort(), [0, 1, 2, 3])
  for (let n = 0; n < 6; n++) {
    const asked = await perdure('ask', `strict/k-${n}`, 'ADD', '{"n":2}', '--json')
    assert.equal(asked.code, 0, asked.err)
    assert.equal(asked.lines[0]?.durability, 'replicated')
  }
  assert.equal((await perdure('list', 'strict', '--count')).out.trim(), '6')
  const [, http = '', inspector = ''] = /HTTP at (\S+), inspector at (\S+),/.exec(banner) ?? []
  assert.match(await (await fetch(`${http}/metrics`)).text(), /perdure_cluster_shards\{role="owner"\}/)
  assert.equal((await fetch(`${http}/readyz`)).status, 200)
  assert.equal((await fetch(inspector)).status, 200)
  await untilLevel()
  for (const command of ['members', 'shards', 'doctor'])
    await untilReported([command], ({ out }) => assertGolden(`cluster/${command}`, shapeOf(out)))
  await untilReported(['doctor', '--json', '--monitor', server.monitorUrl], looked => {
    assert.equal(looked.code, 0, looked.out)
    const findings = new Map(looked.lines.map(one => [one.about, one]))
    assert.equal(findings.get('digests')?.severity, 'ok', looked.out)
    const written = looked.lines.find(one => String(one.about).startsWith('writes to the disk of'))
    assert.deepEqual(
      [written?.severity, written?.found],
      ['warning', 'synced every 120 s, after they are acknowledged'],
    )
  })
  const drained = await perdure('drain', '--path', join(directory, 'a2'), '--json')
  assert.deepEqual(drained.lines, [{ member: 'a2', drained: true }], drained.err)
  const after = await settledShards()
  assert.deepEqual(
    after.lines.map(one => one.owner),
    ['a1', 'a1', 'a1', 'a1'],
  )
  const seen = await perdure('get', 'strict/k-3', '--json')
  assert.deepEqual(seen.lines[0]?.context, { n: 2 })
  assert.equal((await perdure('drain', 'nobody')).code, 1)
})

/** Starts `perdure console` with a token, and returns a function that reads a route of its API. */
async function startConsole(t: TestContext) {
  const secret = 'a'.repeat(32)
  const page = spawn(process.execPath, [cli, 'console', '--port', '0'], {
    env: { ...process.env, PERDURE_TOKENS: `ann:view:${secret}` },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.after(() => page.kill())
  const [banner] = (await once(createInterface(page.stdout), 'line')) as [string]
  const headers = { authorization: `Bearer ${secret}` }
  return async (route: string) =>
    Object(await (await fetch(`${banner.split(' ').at(-1)}/-/api${route}`, { headers })).json())
}

test('doctor and the console show a healthy cluster, and then that no member runs the shards', async t => {
  const read = await startConsole(t)
  assert.deepEqual((await read('/actors/strict/k-3')).actor.context, { n: 2 })
  await untilCostly(async () => {
    assert.deepEqual((await read('/system')).system.notices, [])
    return true
  })
  await untilReported(['doctor', '--json'], well => {
    assert.equal(well.code, 0, well.out + well.err)
    const severities = new Map(well.lines.map(one => [one.about, one.severity]))
    assert.equal(severities.get('shards'), 'ok')
    assert.equal(severities.get('journals'), 'ok')
    assert.equal(severities.get('copies of the log'), 'warning', 'one server keeps one copy')
    assert.equal(severities.get('clock of member a1'), 'ok')
  })
  for (const member of members) {
    member.kill('SIGTERM')
    await once(member, 'exit')
  }
  const ill = await perdure('doctor', '--json')
  assert.equal(ill.code, 1)
  const bad = ill.lines.filter(one => one.severity === 'error').map(one => one.about)
  assert.deepEqual(bad, ['members', 'shards'])
  assert.match((await perdure('doctor')).out, /start one: 'perdure run <module> --nats/)
  assert.match(JSON.stringify(await read('/system')), /no member owns them/)
})

test('--path takes precedence over NATS_URL; an embedded journal cannot join a cluster', async () => {
  const printed = await perdure('list', '--path', join(directory, 'nowhere'), '--json')
  assert.equal(printed.code, 2)
  assert.match(printed.err, /JournalMissing/)
  process.env.NATS_URL = ''
  const embedded = spawn(process.execPath, [cli, 'run', './actors.mjs', '--path', 'alone'], {
    cwd: directory,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  await once(createInterface(embedded.stdout), 'line')
  embedded.kill('SIGTERM')
  await once(embedded, 'exit')
  const refused = await perdure(
    'run',
    join(directory, 'actors.mjs'),
    '--path',
    join(directory, 'alone'),
    '--nats',
    server.url,
  )
  assert.equal(refused.code, 2)
  assert.match(refused.err, /holds the journal of an embedded runtime/)
})
