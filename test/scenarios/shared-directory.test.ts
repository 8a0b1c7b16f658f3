/** Several processes of a web service on one data directory, under load. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { ChildProgram } from '#test/support/child-program.ts'
import { until } from '#test/support/until.ts'

const SERVICE = new URL('../support/shared-service.ts', import.meta.url)
const USERS = 8

function servicesIn(t: TestContext) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-deploy-'))
  const services: ChildProgram[] = []
  t.after(async () => {
    await Promise.all(services.map(service => service.end()))
    rmSync(path, { recursive: true, force: true, maxRetries: 20 })
  })
  return async (...args: string[]) => {
    const service = new ChildProgram(SERVICE, [path, ...args], { isBundled: true })
    services.push(service)
    return { service, address: JSON.parse(await service.ready()) }
  }
}

async function call(port: number, path: string, body?: object) {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(`http://127.0.0.1:${port}${path}`, body && post)
  const text = await response.text()
  assert.ok(response.ok, `${path}: ${response.status} ${text}`)
  return JSON.parse(text)
}

/** Users who place orders through handles and count them through the HTTP API, and never repeat a request. */
class Load {
  port: number
  orders = 0
  readonly #failures: unknown[] = []
  readonly #users: Promise<void>[]
  #isOver = false

  constructor(port: number) {
    this.port = port
    this.#users = Array.from({ length: USERS }, (_, user) => this.#run(user))
  }

  async #run(user: number): Promise<void> {
    try {
      for (let n = 0; !this.#isOver; n++) {
        assert.equal(await call(this.port, `/orders/${user}-${n}`), 900)
        await call(this.port, '/actors/counter/orders/send', { type: 'ADD', n: 1 })
        this.orders++
      }
    } catch (error) {
      this.#failures.push(error)
    }
  }

  /** Resolves once more orders have succeeded. */
  async goesOn(): Promise<void> {
    const goal = this.orders + 3 * USERS
    await until(() => this.orders >= goal || this.#failures.length > 0 || undefined)
    assert.deepEqual(this.#failures, [])
  }

  /** Checks that no request has failed, and that each was applied once. */
  async end(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#users)
    assert.deepEqual(this.#failures, [])
    assert.equal((await call(this.port, '/actors/counter/orders')).actor.context.n, this.orders)
    assert.equal((await call(this.port, '/actors/count?type=order&status=done')).count, this.orders)
  }
}

test('of two node:cluster workers, the second continues when the owner is killed', async t => {
  const { address } = await servicesIn(t)('share', '1', '2')
  const workers = address as { port: number; pid: number }[]
  const { pid: owner } = await call(workers[0]!.port, '/')
  const standby = workers.find(({ pid }) => pid !== owner)!
  const load = new Load(standby.port)
  await load.goesOn()
  process.kill(owner, 'SIGKILL')
  await load.goesOn()
  await load.end()
  assert.equal((await call(standby.port, '/')).pid, standby.pid)
})

test("no request fails in a deploy with ifHeld: 'take', nor when the new process is killed", async t => {
  const start = servicesIn(t)
  const old = await start('take', '1')
  const load = new Load(old.address)
  const owner = async () => (await call(load.port, '/')).pid
  await load.goesOn()

  const crashing = await start('take', '1')
  assert.equal(await owner(), crashing.service.process.pid)
  await load.goesOn()
  await crashing.service.end('SIGKILL')
  await load.goesOn()
  assert.equal(await owner(), old.service.process.pid)

  const next = await start('take', '2')
  await load.goesOn()
  load.port = next.address
  await load.goesOn()
  await old.service.end('SIGTERM')
  assert.equal(await old.service.ended(), 0)
  await load.goesOn()
  await load.end()
  assert.equal(await owner(), next.service.process.pid)
})
