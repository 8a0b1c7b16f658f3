/** Writes the starter project with the packed package, installs it with the real npm, and follows the tutorial in it. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '#test/support/journal-files.js'
import { blocksOf, readPage, readTutorial, root } from '#test/support/manual.js'
import { assertShows, Reader } from './reader.js'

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
    await assert.rejects(run(init), { code: 2, stderr: /already has \.gitignore, .*nothing was written/ })
  })

  await t.test('has the files that its README names', () => {
    for (const [, name] of read('README.md').matchAll(/`((?:src|node_modules)\/\S+)`/g))
      assert.ok(existsSync(join(project, name!)), name)
  })

  await t.test('compiles under the settings of tsc --init', async () => {
    await reader.shell('npm run check')
    const ownSettings = await reader.shell('tsc --showConfig')
    await reader.shell('rm tsconfig.json && tsc --init')
    const settings = read('tsconfig.json').replace('"types": []', '"types": ["node"]')
    writeFileSync(join(project, 'tsconfig.json'), settings)
    assert.deepEqual(JSON.parse(await reader.shell('tsc --showConfig')), JSON.parse(ownSettings))
  })

  const pages = readTutorial()
  assert.equal(pages.length, 8)
  for (const page of pages) {
    const blocks = blocksOf(page).filter(({ title }) => title === 'run')
    if (blocks.length === 0) continue
    await t.test(`prints what ${page.path} shows`, async () => {
      for (const { code } of blocks) await reader.follow(code)
    })
  }

  await t.test('serves the inspector, and the console only under a local name', async () => {
    assert.match(await (await fetch(reader.urlOf('Inspector'))).text(), /Perdure inspector/)
    assert.equal((await fetch(reader.urlOf('Console'))).status, 200)
    const request = get(reader.urlOf('Console'), { headers: { host: 'shop.example:3001' } })
    const [response] = await once(request, 'response')
    assert.equal(response.resume().statusCode, 403)
  })

  await t.test('has definitions that the command line can load and replay', async () => {
    await reader.shell('perdure verify data --actors src/actors.ts --strict')
  })

  await t.test(
    'has a test that finds a missing cancelEvent, with the report that the tutorial shows',
    async () => {
      const report = blocksOf(readPage('docs/start/tests.md')).find(
        ({ title }) => title === 'without cancelEvent',
      )
      writeFileSync(join(project, 'src/order.ts'), read('src/order.ts').replace(/cancelEvent.*/, ''))
      const printed = await reader.shell(
        '! node --import tsx --test-name-pattern=whatever test/order.test.ts',
      )
      assertShows(printed, `…\n…${report!.code}…`)
    },
  )
})
