/** `perdure console` and the console of `perdure dev`, as servers. The page itself is tested in ../console. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:http'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { perdure } from './in-process.ts'
import { Running, shop } from './terminal.ts'

test('the console follows a directory whose runtime stops and starts', async t => {
  const { path, remove } = temporaryDirectory()
  const data = join(path, 'data')
  const running: Running[] = []
  t.after(async () => {
    for (const one of running) if (one.process.exitCode === null) await one.stop('SIGKILL')
    remove()
  })
  const start = async (...args: string[]) => {
    const program = new Running(data, args)
    running.push(program)
    await program.printed(/console .*at http:\S+\d/)
    return { program, url: /console .*at (http:[\d/.:]+)/.exec(program.seen.stdout)![1]! }
  }
  const missing = await perdure(data, 'console', '--port', '0')
  assert.match(missing.stderr, /name the data directory with --path/)
  assert.notEqual(missing.code, 0)

  const dev = await start('dev', shop)
  assert.match(await (await fetch(dev.url)).text(), /<title>Perdure/)
  const { program, url } = await start('console', '--port', '0')
  const read = async (route: string) => Object(await (await fetch(`${url}/-/api${route}`)).json())
  const post = (route: string, body: object, headers = {}) =>
    fetch(`${url}/-/api${route}`, {
      method: 'POST',
      body: JSON.stringify(body),
      headers: { 'content-type': 'application/json', ...headers },
    })
  assert.equal((await read('/')).mode, 'live')
  assert.equal((await post('/actors/cart/c-1/start', {})).status, 201)

  await refusesOtherSites(t, url, origin => post('/actors/cart/c-1/terminate', { reason: 'x' }, { origin }))

  await dev.program.stop('SIGINT')
  assert.equal((await read('/')).mode, 'offline')
  assert.equal((await read('/actors/cart/c-1')).actor.status, 'active')
  const refused = await post('/actors/cart/c-1/erase', {})
  assert.equal(refused.status, 503)
  assert.match(await refused.text(), /no runtime is running/)

  await start('run', shop, '--console', '0')
  assert.equal((await post('/actors/cart/c-1/terminate', { reason: 'done' })).status, 200)
  assert.equal((await program.stop('SIGTERM')).code, 0)
})

function refusesOtherSites(t: TestContext, url: string, write: (origin: string) => Promise<Response>) {
  return t.test('it refuses pages of other sites, also by a name that resolves to this machine', async () => {
    assert.equal((await write('https://shop.example')).status, 403)
    const [response] = await once(
      get(`${url}/-/api/actors`, { headers: { host: 'shop.example' } }),
      'response',
    )
    assert.equal(response.resume().statusCode, 403)
  })
}
