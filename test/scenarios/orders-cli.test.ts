/** `perdure demo` and `perdure verify` from the outside: arguments, output, exit codes. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { afterSale, order, riskProfile } from '#test/support/edited-orders.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { perdure as called } from './cli/in-process.ts'

const main = fileURLToPath(new URL('../../dist/bundle/main.js', import.meta.url))
const editedOrders = fileURLToPath(new URL('../support/edited-orders.ts', import.meta.url))
const directory = mkdtempSync(join(tmpdir(), 'perdure-cli-'))
after(() => rmSync(directory, { recursive: true, maxRetries: 20 }))

function perdure(...args: string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [main, ...args], { encoding: 'utf8' })
  return { status, stdout, stderr, lastLine: stdout.trimEnd().split('\n').at(-1) ?? '' }
}

describe('perdure demo', () => {
  it('ends with a table, and keeps its files in --path, where they pass verify', () => {
    const path = join(directory, 'kept')
    const flags = ['--orders', '20', '--kill', '1', '--latency', '--summary', '--json']
    const demo = perdure('demo', ...flags, '--path', path)
    assert.equal(demo.status, 0, demo.stdout + demo.stderr)
    assert.match(demo.stdout, /acknowledged commands lost +│ +0 │/)
    assert.match(demo.stdout, /runtime killed \(kill -9\) +│ +once │/)
    assert.ok(!demo.stdout.includes('\u001b'), 'colors in a log file')
    const json = JSON.parse(demo.lastLine)
    assert.deepEqual([json.orders, json.lost, json.duplicateCharges], [20, 0, 0])
    // The throughput is measured and shown before the first kill.
    assert.match(demo.stdout, /^.*without a kill\n\d[\d,]* orders a second, .*\. Now with one kill/)
    assert.ok(json.withoutKills.commandsPerSecond > 0, demo.lastLine)
    const { p50, p99, mean } = json.verdictTime
    assert.ok(0 < p50 && p50 <= p99 && mean.steps > 0 && mean.commit > 0, demo.lastLine)
    assert.match(demo.stdout, new RegExp(`purchase → verdict, p50 / p99 +│ +${p50} / ${p99} ms`))

    const verified = perdure('verify', path)
    assert.equal(verified.status, 0, verified.stdout + verified.stderr)
    assert.match(verified.lastLine, /^\d+ actors, \d+ entries, \d+ digests compared: 0 differences$/)

    // The same journal, folded by an order machine that was edited under the same version.
    const edited = perdure('verify', path, '--strict', '--actors', editedOrders)
    assert.equal(edited.status, 1, edited.stdout + edited.stderr)
    const differing = (type: string) =>
      new RegExp(`^${type}/\\S+ replays differently at entry \\d+: it leads to state (.*)$`, 'm').exec(
        edited.stdout,
      )?.[1]
    assert.match(differing(order.type) ?? '', /^"?rejected"? now, and led to .*(awaitingPayment|charging)/)
    for (const { type } of [afterSale, riskProfile])
      assert.equal(differing(type), undefined, 'only what was edited differs')
    const nothing = perdure('verify', path, '--actors', main.replace('main.js', 'index.js'))
    assert.equal(nothing.status, 2)
    assert.match(nothing.stderr, /exports no actor definitions/)
  })

  it('runs its orders only once for a summary, and shows 100 % when all commands are applied', () => {
    const { status, stdout, stderr } = perdure('demo', '--orders', '100', '--kill', '1', '--summary')
    assert.equal(status, 0, stdout + stderr)
    assert.doesNotMatch(stdout, /without a kill/)
    const commands = /(\d+) commands acknowledged/.exec(stdout)?.[1]
    assert.match(stdout, new RegExp(`^100 %: 100 orders, ${commands} commands applied`, 'm'))
    const shown = blocksOf(readPage('README.md')).find(({ title }) => title === 'demo')!.code
    assert.ok(stdout.includes(shown.replace(/[\d,]+ commands/, `${commands} commands`)), "the README's lines")
  })

  it('reads a file of orders, ends with a summary or a table, and compares with the orders.csv beside it', () => {
    const input = join(directory, 'few.ndjson')
    const purchase = { customer: 'c', items: [], payments: [{ seq: 1, type: 'boleto', value: 9 }] }
    const records = [
      { ts: '2020-01-01 10:00:00', order_id: 'o-1', type: 'PURCHASED', ...purchase },
      { ts: '2020-01-02 10:00:00', order_id: 'o-1', type: 'PAYMENT_APPROVED' },
      { ts: '2020-01-20 00:00:00', order_id: 'o-1', type: 'ESTIMATED_DELIVERY_DEADLINE' },
    ]
    writeFileSync(input, records.map(record => `${JSON.stringify(record)}\n`).join(''))
    const header = 'order_id,order_status,order_approved_at'
    writeFileSync(join(directory, 'orders.csv'), `${header}\no-1,processing,2020-01-02 10:00:00\n`)
    const agreeing = perdure('demo', '--input', input, '--summary')
    assert.equal(agreeing.status, 0)
    assert.match(agreeing.stdout, /^[^│]*Nothing was lost[^│]*npm run shop[^│]*$/)
    writeFileSync(join(directory, 'orders.csv'), `${header}\no-1,delivered,2020-01-02 10:00:00\n`)
    const differing = perdure('demo', '--input', input, '--summary', '--table')
    assert.equal(differing.status, 1)
    assert.match(differing.stdout, /acknowledged commands lost +│ +0 │/)
    assert.match(differing.stdout, /o-1 is 'delivered': expected delivered, found awaiting carrier, overdue/)
  })

  it('charges the rows of an orders.csv', () => {
    const input = join(mkdtempSync(join(directory, 'rows-')), 'orders.csv')
    writeFileSync(
      input,
      'id,customer,amount,time\no-1,ann,11.50,2026-03-01 10:00\no-2,bob,80,2026-03-01 10:05\n',
    )
    const demo = perdure('demo', '--input', input, '--json')
    assert.equal(demo.status, 0, demo.stderr)
    const { byState, charges } = JSON.parse(demo.lastLine)
    assert.deepEqual([byState, charges], [{ 'awaiting carrier': 2 }, 2])
  })

  it('says in one line what is wrong with its input', () => {
    const input = join(directory, 'bad.ndjson')
    writeFileSync(input, '{"ts":"2020-01-01 10:00:00","order_id":"o-1","type":"DELIVERED"}\nnonsense\n')
    const bad = perdure('demo', '--input', input)
    assert.equal(bad.status, 2)
    assert.ok(bad.stderr.startsWith(`perdure: ${input}:2: expected a JSON object, found nonsense (`))
    assert.equal(bad.stderr.trimEnd().split('\n').length, 1)
    const missing = perdure('demo', '--input', join(directory, 'nowhere'))
    assert.equal(missing.status, 2)
    assert.match(missing.stderr, /^perdure: ENOENT.*nowhere'\n$/)
    assert.equal(
      perdure('demo', '--input', directory).stderr,
      `perdure: ${directory}: expected a file of orders, found a directory\n`,
    )
  })

  it('leaves nothing behind when it is interrupted', async () => {
    const temporary = join(directory, 'tmp')
    mkdirSync(temporary)
    const demo = spawn(process.execPath, [main, 'demo', '--orders', '1000', '--kill', '50'], {
      env: { ...process.env, TMPDIR: temporary },
    })
    const complaint = demo.stderr.setEncoding('utf8').toArray()
    await once(demo.stdout, 'data')
    assert.equal(readdirSync(temporary).length, 1)
    demo.kill('SIGINT')
    const [code] = await once(demo, 'exit')
    assert.equal(code, 130)
    assert.equal((await complaint).join(''), 'perdure: interrupted\n')
    assert.deepEqual(readdirSync(temporary), [])
  })

  it('names and keeps the log when one of its processes fails', async () => {
    const temporary = join(directory, 'failed')
    mkdirSync(temporary)
    const demo = spawn(process.execPath, [main, 'demo', '--orders', '100000'], {
      env: { ...process.env, TMPDIR: temporary },
    })
    const complaint = demo.stderr.setEncoding('utf8').toArray()
    await once(demo.stdout, 'data')
    const { stdout: runtime } = spawnSync('pgrep', ['-f', `runtime-process.js ${temporary}`])
    process.kill(Number(runtime), 'SIGKILL')
    const [code] = await once(demo, 'exit')
    assert.equal(code, 3)
    const log = /ended by itself \(SIGKILL\): see (.*)\n$/.exec((await complaint).join(''))?.[1]
    assert.ok(log?.startsWith(temporary) && existsSync(log), log)
  })

  it('refuses a directory that is not empty', () => {
    const taken = perdure('demo', '--orders', '1', '--path', directory)
    assert.equal(taken.status, 2)
    assert.match(taken.stderr, /expected a new or empty directory, found/)
    assert.ok(!existsSync(join(directory, 'journal')))
  })
})

describe('perdure', () => {
  it('prints its version and its commands', () => {
    assert.match(perdure('--version').stdout, /^\d+\.\d+\.\d+\n$/)
    assert.match(perdure('--help').stdout, /demo .*\n(.*\n)* +verify /)
  })

  it('exits with code 2 and a usage error on wrong arguments', async () => {
    const wrong = [['demo', '--orders', 'many'], ['demo', '--kil'], ['verify'], ['verfy'], []]
    for (const args of wrong) {
      const { code, stdout, stderr } = await called(undefined, ...args)
      assert.deepEqual([code, stdout], [2, ''], args.join(' '))
      assert.match(stderr, /^(error|Usage): /)
    }
    for (const args of [['--help'], ['help', 'demo'], ['verify', '--help']])
      assert.equal((await called(undefined, ...args)).code, 0, args.join(' '))
  })

  it('verify says in one line that there is no such module', () => {
    const { status, stderr } = perdure('verify', directory, '--actors', join(directory, 'no.js'))
    assert.equal(status, 2)
    assert.match(stderr, /^perdure: .*no\.js cannot be loaded: .*\n$/)
  })

  it('verify names a path that is not a journal', () => {
    const nothing = perdure('verify', join(directory, 'nowhere'))
    assert.equal(nothing.status, 2)
    assert.match(nothing.stderr, /^perdure: .*nowhere/)
  })
})
