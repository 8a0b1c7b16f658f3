import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { listeningOf } from '#runtime/tools/cli/input/tokens.ts'
import { ask } from '#test/support/http-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { perdure } from './in-process.ts'
import { Running, shop } from './terminal.ts'

const secretOf = (name: string) => `${name}-0123456789abcdef`
const as = (name: string) => ({ authorization: `Bearer ${secretOf(name)}` })

async function urlOf(one: Running): Promise<string> {
  await one.printed(/http:\S+\d/)
  return /http:\S+\d/.exec(one.seen.stdout)![0]
}

test('tokens, redaction and the audit log on the command line', async t => {
  const { path: directory, remove } = temporaryDirectory()
  const [data, tokens] = [join(directory, 'data'), join(directory, 'tokens')]
  writeFileSync(tokens, `# staff\nann:operate:${secretOf('ann')}\nvera:view:${secretOf('vera')}\n`)
  const env = {
    PERDURE_TOKENS: `shop:act:${secretOf('shop')}`,
    NODE_ENV: 'production',
    PERDURE_ACCEPT_EPHEMERAL: 'true',
  }
  const flags = ['--http', '0', '--metrics', '--tokens', tokens, '--redact', 'customer']
  const running = [new Running(data, ['run', shop, ...flags], undefined, env)]
  t.after(() => Promise.all(running.map(one => one.stop('SIGKILL'))).finally(remove))
  const url = await urlOf(running[0]!)
  const order = `${url}/actors/order/o-1`

  await t.test('a server takes the tokens of the environment and of a file', async () => {
    const start = { body: { input: { customer: 'zacharias', amount: 5 } } }
    assert.equal((await ask(`${url}/metrics`)).status, 401)
    assert.equal((await ask(`${order}/start`, { ...start, headers: as('nobody') })).status, 401)
    assert.equal((await ask(`${order}/start`, { ...start, headers: as('vera') })).status, 403)
    assert.equal((await ask(`${order}/start`, { ...start, headers: as('shop') })).status, 201)
    const quarantine = { body: { reason: 'a chargeback' } }
    assert.equal((await ask(`${order}/quarantine`, { ...quarantine, headers: as('shop') })).status, 403)
    const forged = { ...as('ann'), 'perdure-caller': 'cli:root', 'x-forwarded-for': '192.0.2.1' }
    assert.equal((await ask(`${order}/quarantine`, { ...quarantine, headers: forged })).status, 200)
    assert.match(
      JSON.stringify((await ask(order, { headers: as('vera') })).body),
      /"customer":"\[redacted\]"/,
    )
  })

  await t.test('at rest, exports and the console hide what the runtime has hidden', async () => {
    await running[0]!.stop('SIGTERM')
    running.push(new Running(data, ['console', '--port', '0', '--tokens', tokens]))
    assert.match((await perdure(data, 'export', 'order')).stdout, /"customer":"\[redacted\]"/)
    const history = `${await urlOf(running[1]!)}/-/api/actors/order/o-1/history`
    assert.equal((await ask(history)).status, 401)
    assert.match(
      JSON.stringify((await ask(history, { headers: as('vera') })).body),
      /"customer":"\[redacted\]"/,
    )
  })

  await t.test('the audit log names tokens and users, and is part of a backup', async () => {
    await perdure(data, 'release', 'order/o-1', '--reason', 'settled')
    await perdure(data, 'backup', join(directory, 'backup'))
    await perdure(undefined, 'restore', join(directory, 'backup'), join(directory, 'restored'))
    const { stdout } = await perdure(join(directory, 'restored'), 'audit', 'order/o-1')
    assert.deepEqual(
      stdout
        .replace(/^.{22}/gm, '')
        .trimEnd()
        .split('\n'),
      [
        `release order/o-1 by ${userInfo().username} (cli): settled`,
        'quarantine order/o-1 by ann (http): a chargeback',
        'start order/o-1 by shop (http)',
      ],
    )
  })
})

test('without tokens, a server answers its own machine, but no request that a proxy has forwarded', async t => {
  const { path, remove } = temporaryDirectory()
  const running = [new Running(path, ['run', shop, '--http', '0', '--redact', 'customer'])]
  t.after(() => Promise.all(running.map(one => one.stop('SIGKILL'))).finally(remove))
  const api = await urlOf(running[0]!)
  assert.doesNotMatch(running[0]!.seen.stdout, /inspector/)
  running.push(new Running(path, ['console', '--port', '0']))

  for (const url of [`${api}/stats`, `${await urlOf(running[1]!)}/-/api/stats`]) {
    assert.equal((await ask(url)).status, 200)
    for (const header of ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-proto', 'x-real-ip']) {
      const { status, body } = await ask(url, { headers: { [header]: 'proxy' } })
      assert.equal(status, 403, header)
      assert.match(Object(body.error).message, /set PERDURE_TOKENS/)
    }
  }
})

test("in production, 'run' opens no server without tokens", async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  for (const flag of ['--http', '--console']) {
    const running = new Running(path, ['run', shop, flag, '0'], undefined, { NODE_ENV: 'production' })
    t.after(() => running.stop('SIGKILL'))
    const { code, stderr } = await running.ended()
    assert.notEqual(code, 0)
    assert.match(stderr.replace(/\s+/g, ' '), new RegExp(`\\(${flag}\\) needs tokens: set PERDURE_TOKENS`))
  }
})

test("'run' refuses a misspelled NODE_ENV, but not another environment", async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const refusalWith = async (NODE_ENV: string) => {
    const running = new Running(path, ['run', 'missing.js', '--http', '0'], undefined, { NODE_ENV })
    t.after(() => running.stop('SIGKILL'))
    return (await running.ended()).stderr.replace(/\s+/g, ' ')
  }
  for (const name of ['prod', 'Production', 'porduction'])
    assert.match(await refusalWith(name), /set NODE_ENV=production/)
  assert.match(await refusalWith('staging'), /missing\.js/)
})

test('a server does not start beyond loopback without tokens, nor with invalid ones', () => {
  assert.throws(() => listeningOf({ host: '0.0.0.0' }), /set PERDURE_TOKENS/)
  assert.equal(listeningOf({ host: '::1' }).host, '::1')
  const secret = secretOf('ann')
  const problems = {
    '': /has no token/,
    [secret]: /token 1 of PERDURE_TOKENS: expected NAME:ROLE:SECRET/,
    [`ann:${secret}:view`]: /expected one of the roles/,
    'ann:view:short': /has 5 characters/,
    [`ann:view:${secret},bob:operate:${secret}`]: /'bob' has the secret of another/,
  }
  for (const [tokens, message] of Object.entries(problems))
    assert.throws(
      () => listeningOf({}, tokens),
      (error: Error) => message.test(error.message) && !error.message.includes(secret),
    )
})
