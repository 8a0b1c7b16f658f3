/** Writes the starter project with the packed package, installs it with the real npm, and follows the tutorial in it. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { blocksOf, type Page, readPage, readTutorial } from '#test/support/manual.ts'
import { root } from '#test/support/root.ts'
import { assertShows, Reader } from './reader.ts'
import { startInTerminal } from './terminal.ts'

const TEA = { product: 'tea', cents: 900 }

async function post(url: string, body: object, token = ''): Promise<unknown> {
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` }
  return (await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })).json()
}

test('the project of perdure init app', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const project = join(path, 'my app')
  const read = (name: string) => readFileSync(join(project, name), 'utf8')
  const run = (command: string, cwd = path) => promisify(execFile)('sh', ['-c', command], { cwd })
  const init = `node package/dist/bundle/main.js init app '${project}'`
  await run(`npm pack --ignore-scripts --pack-destination '${path}'`, root)
  await run(`tar xzf perdure-*.tgz && ln -s '${join(root, 'node_modules')}' package/node_modules`)

  await t.test('is refused with the options of the order service, and nothing is written', async () => {
    for (const option of ['--upgrade', '--no-source'])
      await assert.rejects(run(`${init} ${option}`), {
        code: 2,
        stderr: new RegExp(`'${option}' is only for the template 'orders'`),
      })
    assert.ok(!existsSync(project))
  })

  await run(init)
  await using reader = new Reader(project)
  await reader.shell('npm install --no-audit --no-fund --prefer-offline')

  await t.test('is not overwritten by a second init', async () => {
    await assert.rejects(run(init), { code: 2, stderr: /already has .*\.gitignore, .*nothing was written/ })
  })

  await t.test('has the files that its README names', () => {
    for (const [, name] of read('README.md').matchAll(/`((?:src|node_modules)\/\S+)`/g))
      assert.ok(existsSync(join(project, name!)), name)
  })

  await t.test('compiles under the settings of tsc --init', async () => {
    await reader.shell('npm run check')
    const ownSettings = await reader.shell('tsc --showConfig')
    await reader.shell('rm tsconfig.json && tsc --init')
    const forNode = '"types": ["node"], "rewriteRelativeImportExtensions": true, "erasableSyntaxOnly": true'
    const settings = read('tsconfig.json').replace('"types": []', forNode)
    writeFileSync(join(project, 'tsconfig.json'), settings)
    assert.deepEqual(JSON.parse(await reader.shell('tsc --showConfig')), JSON.parse(ownSettings))
  })

  async function follow(page: Page): Promise<void> {
    const blocks = blocksOf(page).filter(({ language, title }) => title === 'run' || language === 'diff')
    if (blocks.length === 0) return
    await t.test(`prints what ${page.path} shows`, async () => {
      for (const { language, title, code } of blocks) {
        if (language === 'diff') reader.edit(title, code)
        else await reader.follow(code)
      }
    })
  }

  const pages = readTutorial()
  assert.equal(pages.length, 9)
  for (const page of pages.slice(0, -1)) await follow(page)

  await t.test(
    'serves the inspector, and the console only under a local name and without a proxy',
    async () => {
      assert.match(await (await fetch(reader.urlOf('Inspector'))).text(), /Perdure inspector/)
      assert.equal((await fetch(reader.urlOf('Console'))).status, 200)
      const statusWith = async (headers: Record<string, string>) => {
        const [response] = await once(get(`${reader.urlOf('Console')}/-/api/stats`, { headers }), 'response')
        return response.resume().statusCode
      }
      assert.equal(await statusWith({}), 200)
      assert.equal(await statusWith({ host: 'shop.example:3001' }), 401)
      assert.equal(await statusWith({ 'x-forwarded-for': '192.0.2.1' }), 401)
    },
  )

  await t.test('has definitions that the command line can load and replay', async () => {
    await reader.shell('perdure verify data --actors src/actors.ts --strict')
  })

  // The last page changes what an order charges, so a strict replay must come before that page.
  await follow(pages.at(-1)!)

  await t.test('still compiles after the edits of the tutorial', async () => {
    await reader.shell('npm run check')
  })

  await t.test(
    'fails the check after a state was renamed, with the report that the tutorial shows',
    async () => {
      const report = blocksOf(readPage('docs/start/shipping.md')).find(
        ({ title }) => title === 'after renaming approval',
      )
      await post(`${reader.urlOf('API')}/orders/o-11`, TEA)
      const source = read('src/order.ts')
      writeFileSync(join(project, 'src/order.ts'), source.replaceAll('approval', 'review'))
      const printed = await reader.shell('! perdure verify data --actors src/actors.ts --waiting')
      writeFileSync(join(project, 'src/order.ts'), source)
      assertShows(printed, `${report!.code.replace('o-10', 'o-11')}…`)
    },
  )

  await t.test('restarts after each edit under npm run dev, and prints stack traces as lines', async () => {
    await using dev = startInTerminal(project, ['npm', 'run', 'dev'], { PERDURE_PATH: 'data-dev' })
    const [, api] = await dev.shows(/API +(\S+)\n/)
    await post(`${api}/orders/o-1`, { product: 'piano', cents: 200_000 })
    await post(`${api}/orders/o-1/approve`, { by: 'ann' })
    await dev.shows(/the card was declined\n +at .*src\/payments\.ts:\d+/)
    // Many editors save a file by replacing it. On Linux, a plain `--watch` notices only the first such save.
    const source = read('src/stock.ts')
    for (const edit of ['first edit', 'second edit']) {
      writeFileSync(join(project, 'src/stock.ts.tmp'), `${source}console.log('${edit}')\n`)
      renameSync(join(project, 'src/stock.ts.tmp'), join(project, 'src/stock.ts'))
      await dev.shows(new RegExp(`${edit}[\\s\\S]*Inspector`))
    }
    writeFileSync(join(project, 'src/stock.ts'), source)
  })

  await t.test('reports a mutated context under npm run dev', async t => {
    const source = read('src/stock.ts')
    t.after(() => writeFileSync(join(project, 'src/stock.ts'), source))
    const mutation = '(context.reservedFor.push(event.order), context.reservedFor)'
    writeFileSync(
      join(project, 'src/stock.ts'),
      source.replace('[...context.reservedFor, event.order]', mutation),
    )
    await using dev = startInTerminal(project, ['npm', 'run', 'dev'], { PERDURE_PATH: 'data-mutated' })
    const [, api] = await dev.shows(/API +(\S+)\n/)
    post(`${api}/orders/o-1`, TEA).catch(() => {})
    await dev.shows(/not extensible|mutat/)
  })

  await t.test('ends an open watch at SIGTERM, also if the signal comes during its imports', async t => {
    const source = read('src/api.ts')
    t.after(() => writeFileSync(join(project, 'src/api.ts'), source))
    const start = () => startInTerminal(project, ['node', 'src/main.ts'], { PERDURE_PATH: 'data-live' })
    const route = "api.get('/actors/*', (request, reply) => runtime.handler(request.raw, reply.hijack().raw))"
    writeFileSync(join(project, 'src/api.ts'), source.replace('  return api\n', `${route}\nreturn api\n`))
    // Without this fallback, only the end of the streams lets the service exit.
    const streams = read('src/streams.ts')
    t.after(() => writeFileSync(join(project, 'src/streams.ts'), streams))
    writeFileSync(join(project, 'src/streams.ts'), streams.replace(/setTimeout.*/, ''))
    await using live = start()
    const [, api] = await live.shows(/API +(\S+)\n/)
    const page = await fetch(`${api}/actors/order/o-1/changes`, { headers: { accept: 'text/event-stream' } })
    const isCutOff = assert.rejects(page.text())
    assert.equal(await live.terminate(), 0)
    await isCutOff

    writeFileSync(join(project, 'src/api.ts'), `${source}process.kill(process.pid, 'SIGTERM')\n`)
    await using early = start()
    await early.shows(/API +\S+\n/)
  })

  await t.test(
    'finishes an order after SIGTERM, with the command and the settings of its Dockerfile',
    async () => {
      const instruction = (pattern: RegExp) => pattern.exec(read('Dockerfile'))![1]!
      const variables = instruction(/^ENV (.*)/m)
        .split(' ')
        .map(pair => pair.split('='))
      const tokens = { ADMIN_TOKEN: 'admin', VIEWER_TOKEN: 'viewer' }
      const settings = {
        ...Object.fromEntries(variables),
        ...tokens,
        HOST: '127.0.0.1',
        PERDURE_PATH: 'data-volume',
      }
      const start = () => startInTerminal(project, JSON.parse(instruction(/^CMD (.*)/m)), settings)
      assert.match(read('.dockerignore'), /^data$/m)

      await using first = start()
      const [, api] = await first.shows(/API +(\S+)\n/)
      const [, ...healthCheck] = JSON.parse(instruction(/^HEALTHCHECK .* CMD (.*)/m))
      await promisify(execFile)(process.execPath, healthCheck, { env: { PORT: new URL(api!).port } })
      assert.equal((await fetch(`${api}/healthz`)).status, 200)
      assert.deepEqual(await post(`${api}/orders/o-1`, TEA, 'admin'), { state: 'approval' })
      const viewer = { headers: { authorization: 'Bearer viewer' } }
      assert.equal((await fetch(`${api}/orders/o-1`, viewer)).status, 200)
      assert.equal((await fetch(`${api}/actors/order/o-1`, viewer)).status, 404)
      const [, page] = await first.shows(/Console +(\S+)\n/)
      for (const url of [`${api}/orders/o-1/approve`, `${page}/-/api/actors/order/o-1/erase`]) {
        assert.match(JSON.stringify(await post(url, { by: 'eve' })), /"code":"Unauthorized"/)
        assert.match(JSON.stringify(await post(url, { by: 'eve' }, 'viewer')), /"code":"Forbidden"/)
      }
      assert.equal(await first.terminate(), 0)
      assert.doesNotMatch(first.printed(), /Inspector/)

      await using second = start()
      const [, secondApi] = await second.shows(/API +(\S+)\n/)
      assert.deepEqual(await post(`${secondApi}/orders/o-1/approve`, { by: 'ann' }, 'admin'), {
        state: 'paid',
      })
    },
  )

  for (const settings of [{ NODE_ENV: 'production' }, { HOST: '127.0.0.1' }] as Record<string, string>[])
    await t.test(`is closed with ${JSON.stringify(settings)} and no token`, async () => {
      const command = ['node', 'src/main.ts']
      await using service = startInTerminal(project, command, { ...settings, PERDURE_PATH: 'data-closed' })
      const [, api, page] = await service.shows(/API +(\S+)\n +Console +(\S+)\n/)
      for (const url of [`${api}/orders/o-1`, `${page}/-/api/stats`])
        for (const authorization of ['', 'Bearer undefined'])
          assert.equal((await fetch(url, { headers: { authorization } })).status, 401, url)
    })

  await t.test(
    'has a test that finds a missing action, with the report that the tutorial shows',
    async () => {
      const report = blocksOf(readPage('docs/start/tests.md')).find(
        ({ title }) => title === 'without releaseItem',
      )
      writeFileSync(
        join(project, 'src/order.ts'),
        read('src/order.ts').replace(/(declined: .*), entry: 'releaseItem'/, '$1'),
      )
      const printed = await reader.shell('! node --test-name-pattern=whatever test/order.test.ts')
      assertShows(printed, `…\n…${report!.code}…`)
    },
  )
})
