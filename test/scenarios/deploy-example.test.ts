/** The commands and settings of examples/deploy, run without systemd and containers. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { parse, parseAllDocuments } from 'yaml'
import { ensureNatsServer } from '#runtime/tools/testing/nats-server/find-server.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { findPromtool, lacks } from '#test/support/programs.ts'
import { until } from '#test/support/until.ts'

const FOLDER = fileURLToPath(new URL('../../examples/deploy/', import.meta.url))
const MAIN = fileURLToPath(new URL('../../dist/bundle/main.js', import.meta.url))
const run = promisify(execFile)
const read = (file: string) => readFileSync(join(FOLDER, file), 'utf8')
const all = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(match => match[1]!)
const variables = (pairs: string[]) => Object.fromEntries(pairs.map(pair => pair.split('=')))

const STOP_SECONDS = Number(/GRACE = '(\d+)s'/.exec(read('service.ts'))![1]) + 15
const dockerfile = read('Dockerfile')
const image = {
  command: JSON.parse(all(dockerfile, /^CMD (.*)/gm)[0]!) as string[],
  env: variables(all(dockerfile, /^ENV (.*)/gm)[0]!.split(' ')),
  healthCheck: JSON.parse(all(dockerfile, /^HEALTHCHECK .* CMD (.*)/gm)[0]!) as string[],
}

/** Starts the service as a supervisor does, and waits until it is ready. */
async function started(t: TestContext, command: string[], env: Record<string, string>) {
  const { path, remove } = temporaryDirectory()
  const server = env.NATS_URL === undefined ? undefined : await startNatsServer()
  const local = {
    PERDURE_PATH: join(path, env.PERDURE_PATH!),
    PERDURE_ACCEPT_EPHEMERAL: 'true',
    HOST: '127.0.0.1',
    PORT: '0',
    PERDURE_CREATE_CLUSTER: 'true',
    REPLICAS: '1',
    SHARDS: '2',
    NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
  }
  const environment = { ...env, ...local, ...(server && { NATS_URL: server.url }) }
  assert.match(command[0]!, /\bnode$/)
  const child = spawn(process.execPath, command.slice(1), {
    cwd: FOLDER,
    env: environment,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(child, 'exit')
  t.after(async () => {
    child.kill('SIGKILL')
    await Promise.all([exited, server?.stop()])
    remove()
  })
  const failed = exited.then(([code]) => assert.fail(`the service exited with ${code}`))
  const [url] = await Promise.race([once(createInterface(child.stdout), 'line'), failed])
  await until(async () => (await fetch(`${url}/readyz`)).ok || undefined)
  return {
    url: url as string,
    async assertCharges() {
      const perdure = (...args: string[]) => run(process.execPath, [MAIN, ...args], { env: environment })
      await perdure('start', 'order/o-1', '900')
      await until(async () => /charged 900/.exec((await perdure('get', 'order/o-1')).stdout) ?? undefined)
    },
    async assertStops() {
      child.kill('SIGTERM')
      assert.deepEqual(await exited, [0, null])
    },
  }
}

test('the systemd unit runs one process, which the command line reaches', async t => {
  const unit = read('orders.service')
  const service = await started(
    t,
    all(unit, /^ExecStart=(.*)/gm)[0]!.split(' '),
    variables(all(unit, /^Environment=(.*)/gm)),
  )
  await service.assertCharges()
  assert.equal(
    (await fetch(`${service.url}/actors/order/o-1`)).status,
    404,
    'the port does not serve the API',
  )
  assert.deepEqual(all(unit, /^TimeoutStopSec=(.*)/gm), [`${STOP_SECONDS}`])
  await service.assertStops()
})

test('the compose file runs a member that passes the health check of the image', async t => {
  const { services } = parse(read('compose.yaml'), { merge: true })
  const service = await started(t, image.command, { ...image.env, ...services['orders-1'].environment })
  await run(process.execPath, image.healthCheck.slice(1), { env: { PORT: new URL(service.url).port } })
  await service.assertCharges()
  assert.equal(services['orders-1'].stop_grace_period, `${STOP_SECONDS}s`)
  const { path } = await ensureNatsServer()
  await run(path, ['-t', '--config', 'nats.conf'], { cwd: FOLDER, env: services['nats-1'].environment })
  await service.assertStops()
})

test('the probes of the Deployment succeed, and alerts and dashboard use only metrics that it serves', async t => {
  const pod = parseAllDocuments(read('kubernetes.yaml'))[0]!.toJS().spec.template.spec
  const [{ env, startupProbe, livenessProbe, readinessProbe }] = pod.containers
  const pairs = env.map(({ name, value }: Record<string, string>) => [name, value])
  const service = await started(t, image.command, { ...image.env, ...Object.fromEntries(pairs) })
  for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe])
    await until(async () => (await fetch(`${service.url}${httpGet.path}`)).ok || undefined)
  assert.equal(pod.terminationGracePeriodSeconds, STOP_SECONDS)

  await service.assertCharges()
  const metrics = await (await fetch(`${service.url}/metrics`)).text()
  const served = new Set(all(metrics, /^# TYPE (\w+)/gm))
  const used = all(read('alerts.yaml') + read('dashboard.json'), /\b(perdure_\w+?)(?:_bucket)?\b/g)
  assert.ok(used.length > 20)
  assert.deepEqual(
    used.filter(name => !served.has(name)),
    [],
  )
  assert.match(metrics, /^perdure_activity_attempts_total\{.*outcome="done"/m)
  await service.assertStops()
})

test("promtool accepts the alert rules, their tests and the dashboard's queries", {
  skip: await lacks('promtool'),
}, async t => {
  const promtool = findPromtool()!
  await run(promtool, ['test', 'rules', 'alerts.test.yaml'], { cwd: FOLDER })
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const rules = JSON.parse(read('dashboard.json')).panels.map(
    ({ id, targets }: { id: number; targets: [{ expr: string }] }) => ({
      record: `panel${id}`,
      expr: targets[0].expr.replaceAll('$__rate_interval', '1m'),
    }),
  )
  writeFileSync(join(path, 'panels.yaml'), JSON.stringify({ groups: [{ name: 'panels', rules }] }))
  assert.match((await run(promtool, ['check', 'rules', join(path, 'panels.yaml')])).stdout, /17 rules found/)
})
