/**
 * The starter's service, without options, through SIGTERM, three days of downtime and a restore, and with a wrong
 * setting.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { report } from '#test/support/bank.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { until, untilEqual, untilMatches } from '#test/support/until.ts'
import { startInTerminal } from './terminal.ts'

const MAIN = join(import.meta.dirname, '../../../examples/starter/src/main.ts')
const REAL_GATEWAY = import.meta.resolve('./real-gateway.ts')
const SHIFTED_DATE = import.meta.resolve('#test/released/shifted-date.ts')
const DAY_MS = 86_400_000

async function shopFor(t: TestContext) {
  const { path: directory, remove } = temporaryDirectory()
  t.after(remove)
  /** The gateway charges at each call, as one does that has forgotten the idempotency key. */
  const gateway = { charged: [] as number[], mayReply: Promise.resolve(), isDown: false, refused: 0 }
  const server = createServer(async (request, response) => {
    const { cents } = (await json(request)) as { cents: number }
    if (gateway.isDown) {
      gateway.refused++
      return void response.destroy()
    }
    gateway.charged.push(cents)
    await gateway.mayReply
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const GATEWAY_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

  async function start(name: string, daysLater = 0) {
    const path = join(directory, name)
    const preloads = ['--import', REAL_GATEWAY, '--import', `${SHIFTED_DATE}?ms=${daysLater * DAY_MS}`]
    const service = startInTerminal('.', [process.execPath, ...preloads, MAIN], {
      PERDURE_PATH: path,
      GATEWAY_URL,
    })
    const [, api] = await service.shows(/API +(\S+)\n/)
    const stateOf = async (id: string) => Object(await (await fetch(`${api}/orders/${id}`)).json()).state
    return {
      ...service,
      path,
      async order(id: string, cents: number) {
        const headers = { 'content-type': 'application/json' }
        const body = JSON.stringify({ product: 'tea', cents })
        const response = await fetch(`${api}/orders/${id}`, { method: 'POST', headers, body })
        assert.deepEqual(await response.json(), { state: 'approval' })
      },
      // The service's own route would wait for the charge, and so delay a stop.
      approve: (id: string) => report('send', `order/${id}`, 'APPROVE', '{"by":"ann"}', '--path', path),
      statesOf: (...ids: string[]) => Promise.all(ids.map(stateOf)),
      isListening: () => fetch(`${api}/healthz`).then(Boolean, () => false),
    }
  }
  return { directory, gateway, start }
}

test('SIGTERM and three days of downtime lose nothing and double nothing', async t => {
  const { gateway, start } = await shopFor(t)
  await using first = await start('data')
  for (const [id, cents] of Object.entries({ waiting: 100, failing: 200, running: 300 }))
    await first.order(id, cents)
  const reply = Promise.withResolvers<void>()
  gateway.mayReply = reply.promise
  await first.approve('running')
  await untilEqual(() => gateway.charged, [300])
  gateway.isDown = true
  await first.approve('failing')
  await until(() => gateway.refused || undefined)
  const exitCode = first.terminate()
  await untilEqual(first.isListening, false)
  reply.resolve()
  assert.equal(await exitCode, 0)

  gateway.isDown = false
  await using later = await start('data', 3)
  // The day for the approval is over, and the charge that was running at the stop has ended in time.
  await untilEqual(() => later.statesOf('waiting', 'running'), ['canceled', 'paid'])
  // The failed charge may have taken effect, and its key may be forgotten by now, so it waits for an operator.
  const problems = async () => (await perdure(undefined, 'problems', 'list', '--path', later.path)).stdout
  await untilMatches(problems, listed => /^paused-\S+ +1 +order +charge /m.test(listed))
  assert.deepEqual(gateway.charged, [300])
  await report('settle', 'order/failing', '0.order.charging', 'sameKey', 'not charged', '--path', later.path)
  await untilEqual(() => later.statesOf('failing'), ['paid'])
  assert.deepEqual((await report('get', 'stock/tea', '--path', later.path)).context, {
    available: 8,
    reservedFor: [],
  })
  assert.equal(await later.terminate(), 0)
  assert.deepEqual(gateway.charged, [300, 200])
})

test('a restored copy calls nobody until it is resumed', async t => {
  const { directory, gateway, start } = await shopFor(t)
  await using original = await start('data')
  await original.order('waiting', 100)
  await original.order('failing', 200)
  gateway.isDown = true
  await original.approve('failing')
  await until(() => gateway.refused || undefined)
  await report('backup', join(directory, 'backup'), '--path', original.path)
  assert.equal(await original.terminate(), 0)

  gateway.isDown = false
  await report('restore', join(directory, 'backup'), join(directory, 'copy'))
  await using copy = await start('copy', 0.5)
  await copy.approve('waiting')
  assert.deepEqual(await copy.statesOf('waiting', 'failing'), ['charging', 'charging'])
  // A stop waits for running calls, so the gateway would have got any that had begun.
  assert.equal(await copy.terminate(), 0)
  assert.deepEqual(gateway.charged, [])

  await using resumed = await start('copy', 0.5)
  await report('resume', '--path', resumed.path)
  await untilEqual(() => resumed.statesOf('waiting', 'failing'), ['paid', 'paid'])
  assert.deepEqual(gateway.charged.toSorted(), [100, 200])
})

test('the service refuses a misspelled NODE_ENV', async t => {
  const { directory } = await shopFor(t)
  const env = { NODE_ENV: 'prod', PERDURE_PATH: directory, PORT: '0' }
  const running = promisify(execFile)(process.execPath, [MAIN], { env })
  running.child.stdout!.once('data', () => running.child.kill())
  await assert.rejects(running, { stderr: /NODE_ENV must be one of production, / })
})
