/** The starter project agrees with its tutorial. test/scenarios/starter installs the project, and follows those pages. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { actors } from '#examples/starter/src/actors.ts'
import { order } from '#examples/starter/src/order.ts'
import { createTestRuntime, explore } from '#runtime/tools/testing/index.ts'
import { blocksOf, quotesStarter, readPage, readTutorial } from '#test/support/manual.ts'
import { root } from '#test/support/root.ts'

const COLUMNS_MAX = 88

const read = (path: string) => readPage(`examples/starter/${path}`).text
const withoutIndentation = (code: string) => `\n${code.replace(/^ +/gm, '')}`

test('the tutorial quotes the files of the starter as they are', () => {
  const quotes = readTutorial().flatMap(page =>
    blocksOf(page)
      .filter(block => quotesStarter(page, block))
      .map(block => ({ ...block, place: `${page.path}:${block.line}` })),
  )
  assert.ok(quotes.length > 0)
  for (const { title, code, place } of quotes)
    assert.ok(
      withoutIndentation(read(title)).includes(withoutIndentation(code)),
      `${place} is not in ${title}`,
    )
})

test("the site's home page shows the README's programs, which a test runs", () => {
  const programsOf = (path: string) => blocksOf(readPage(path)).filter(({ language }) => language === 'ts')
  const tested = programsOf('README.md').map(({ code }) => code)
  for (const { title, code } of programsOf('site/home.md')) assert.ok(tested.includes(code), title)
})

test('the examples of the README and of the tutorials fit the width of the site', () => {
  const tutorials = readdirSync(join(root, 'docs/start')).filter(name => name.endsWith('.md'))
  const tooLong = ['README.md', ...tutorials.map(name => `docs/start/${name}`)]
    .flatMap(path => blocksOf(readPage(path)))
    .filter(({ language }) => language === 'ts')
    .flatMap(({ code }) => code.split('\n'))
    .filter(line => line.length > COLUMNS_MAX)
  assert.deepEqual(tooLong, [])
})

test('the starter depends on the versions that are tested here', () => {
  const own = JSON.parse(readPage('package.json').text)
  const tested = { ...own.dependencies, ...own.devDependencies }
  const { dependencies, devDependencies } = JSON.parse(read('package.json'))
  // Only test/scenarios/starter runs pino-pretty, in a project that has installed the starter's own version.
  const { 'pino-pretty': _, ...shared } = { ...dependencies, ...devDependencies }
  for (const [name, range] of Object.entries<string>(shared))
    assert.ok(range.endsWith(tested[name]), `${name}@${range} is not ${tested[name]}`)
})

test("the starter's order ends the same if its cancellation comes during an outage of the gateway", async () => {
  await explore(
    () => ({
      actors,
      logger: { warn() {}, error() {} },
      activities: { charge: async () => ({ receipt: 'r-1' }) },
      async scenario(runtime) {
        const handle = runtime.actor(order, 'o-1')
        await handle.start({ product: 'tea', cents: 900 }, { until: 'approval' })
        await handle.send({ type: 'APPROVE', by: 'ann' })
        await runtime.advance('1m')
        await handle.send({ type: 'CANCEL' }).catch(error => assert.equal(error.code, 'NotHandled'))
      },
      async check(runtime) {
        assert.equal((await runtime.actor(order, 'o-1').getSnapshot())?.value, 'paid')
        assert.ok(!(await runtime.problems()).some(({ kind }) => kind === 'inDoubt'))
      },
    }),
    { outages: true, only: ({ kind }) => kind === 'outage', onProgress() {} },
  )
})

test('the starter gets no dead letter from orders that are paid, canceled, forgotten or sold out', async () => {
  await using runtime = await createTestRuntime({
    actors,
    activities: { charge: async () => ({ receipt: 'r-1' }) },
  })
  const handles = Array.from({ length: 12 }, (_, n) => runtime.actor(order, `o-${n}`))
  for (const handle of handles) await handle.start({ product: 'tea', cents: 900 })
  await runtime.advance('1m')
  await handles[0]!.send({ type: 'APPROVE', by: 'ann' })
  await handles[1]!.send({ type: 'CANCEL' })
  await handles[2]!.cancel('the customer has called')
  await runtime.advance('2d')
  const snapshots = await Promise.all(handles.map(handle => handle.getSnapshot()))
  assert.deepEqual(
    new Set(snapshots.map(snapshot => snapshot?.value)),
    new Set(['paid', 'canceled', 'soldOut']),
  )
  assert.deepEqual(await runtime.problems(), [])
})
