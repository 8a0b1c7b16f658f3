/** From Perdure's tarball to a running shop, with the real npm and outside the checkout. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '#test/support/journal-files.js'
import { root } from '#test/support/manual.js'
import { OrderService } from '#test/support/order-service.js'
import { until } from '#test/support/until.js'
import { Providers } from './providers.js'

const { NODE_TEST_CONTEXT: _, ...env } = process.env
const INSTALL = 'npm install --no-audit --no-fund --prefer-offline'
const TOKENS = { SHOP_TOKEN: 'shop-secret', STAFF_TOKEN: 'staff-secret' }

async function run(command: string, cwd: string): Promise<string> {
  return (await promisify(execFile)('sh', ['-c', command], { cwd, env })).stdout
}

async function buy(service: OrderService, orderId: string): Promise<void> {
  const purchase = { orderId, customer: orderId, amount: 20 }
  assert.deepEqual([await service.post(purchase, 'wrong'), await service.post(purchase)], [401, 202])
  await until(async () => (await service.get(`/orders/${orderId}`)).charged === 20 || undefined)
}

test('the project of perdure init orders', async t => {
  const [installer, parent] = [temporaryDirectory(), temporaryDirectory()]
  for (const { remove } of [installer, parent]) t.after(remove)
  const shop = join(parent.path, 'my shop')
  const read = (name: string) => readFileSync(join(shop, name), 'utf8')
  await run(`npm pack --ignore-scripts --pack-destination '${installer.path}'`, root)
  await run(
    `echo {} > package.json && ${INSTALL} ./perdure-*.tgz && npx perdure init orders '${shop}'`,
    installer.path,
  )
  await run(INSTALL, shop)

  await t.test('has the same Perdure, with the pages that its README names', () => {
    const filesIn = (project: string) =>
      readdirSync(join(project, 'node_modules/perdure'), { recursive: true }).sort()
    assert.deepEqual(filesIn(shop), filesIn(installer.path))
    for (const page of read('README.md').match(/[\w/]+\.md/g)!)
      assert.ok(existsSync(join(shop, 'node_modules/perdure', page)), page)
  })

  await t.test('starts with its .env, and charges an order', async t => {
    const settings = Object.entries({ ...TOKENS, PORT: 0 }).map(setting => setting.join('='))
    writeFileSync(join(shop, '.env'), read('.env.example') + settings.join('\n'))
    const npm = spawn('npm', ['start'], { cwd: shop, env, detached: true })
    const closed = once(npm, 'close')
    t.after(async () => {
      if (npm.exitCode === null) process.kill(-npm.pid!, 'SIGINT')
      await closed
    })
    const service = new OrderService(TOKENS)
    npm.stderr.on('data', text => (service.output += text))
    createInterface(npm.stdout).on('line', line => (service.url ||= /is at (\S+),/.exec(line)?.[1] ?? ''))
    await until(() => service.url !== '' || npm.exitCode !== null || undefined)
    assert.ok(service.url, service.output)
    await buy(service, 'o-1')
  })

  await t.test('has its training', async () => {
    assert.match(await run('npm run train -- --help', shop), /--reviews-per-day/)
  })

  await t.test('runs as its Dockerfile builds and starts it, on the same data', async () => {
    const instruction = (pattern: RegExp) => pattern.exec(read('Dockerfile'))![1]!
    await run(instruction(/^RUN (.*build)$/m), shop)
    await using providers = new Providers()
    await using service = new OrderService({
      ...Object.fromEntries(
        instruction(/^ENV (.*)/m)
          .split(' ')
          .map(setting => setting.split('=')),
      ),
      ...(await providers.listen()),
      ...{ ...TOKENS, HOST: '127.0.0.1', PORT: '0', PERDURE_PATH: 'data' },
    })
    await service.start(JSON.parse(instruction(/^CMD (.*)/m)).slice(1), shop)
    await buy(service, 'o-2')
    assert.equal((await service.get('/orders/o-1')).charged, 20)
    assert.equal(await service.stop('SIGTERM'), 0)
  })

  await t.test('keeps its secrets and data out of git and Docker', async () => {
    const status = await run('git init -q && git status --porcelain --ignored', shop)
    assert.deepEqual(status.match(/(?<=^!! ).*/gm), ['.env', 'data/', 'dist/', 'node_modules/'])
    assert.match(read('.dockerignore'), /^\.env\*$.*^data$/ms)
  })
})
