/** The default logger, in processes of its own: what it loads, and what reaches stderr. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { hostname } from 'node:os'
import { test } from 'node:test'
import { promisify } from 'node:util'

const PRELUDE = `
import { createRequire } from 'node:module'
const url = ${JSON.stringify(new URL('../../../../runtime/core/util/default-logger.ts', import.meta.url))}
const logger = (await import(url)).quietLogger()
const hasPino = () => createRequire(url).resolve('pino') in createRequire(url).cache
`

async function run(program: string) {
  const args = ['--input-type=module', '-e', PRELUDE + program]
  return await promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 24 })
}

const LOG = `
const err = Object.assign(new Error('broken'), { code: 'E1' })
logger.warn({ address: 'a/\\u202e1', sizes: new Map([['k', 2n ** 70n]]) }, '100 %s done')
logger.error({ err, nested: { cause: err } }, 'failed')
`

const linesOf = (stderr: string) =>
  stderr
    .trimEnd()
    .split('\n')
    .map(line => JSON.parse(line))

test('is pino, which is loaded with the first line', async () => {
  const { stdout, stderr } = await run(`console.log(hasPino());${LOG};console.log(hasPino())`)
  assert.equal(stdout, 'false\ntrue\n')
  const [warning, error] = linesOf(stderr)
  assert.deepEqual(Object.keys(warning).join(), 'level,time,pid,hostname,name,address,sizes,msg')
  assert.deepEqual(
    [warning.level, warning.hostname, warning.name, warning.address, warning.msg],
    [40, hostname(), 'perdure', 'a/\u202e1', '100 %s done'],
  )
  assert.deepEqual([error.level, error.nested.cause], [50, error.err])
  assert.match(JSON.stringify(error.err), /broken/)
  assert.doesNotMatch(stderr, /\u202e/)
})

test("a line at a test's time does not change the time of later lines", async () => {
  const { stderr } = await run(`
    performance.now = () => 0
    for (const at of [9e12, 1e12]) {
      Date.now = () => at
      logger.warn({}, 'now')
    }`)
  const [first, second] = linesOf(stderr)
  assert.deepEqual([first.time, second.time], [9e12, 1e12])
})

test('loses no line if the process is killed right afterwards', async () => {
  const program = `
    for (let n = 0; n < 2_000; n++) logger.warn({ n, text: 'x'.repeat(1_000) }, 'many')
    process.kill(process.pid, 'SIGKILL')`
  const { stderr } = await run(program).catch(killed => killed)
  assert.equal(linesOf(stderr).length, 2_000)
})

test('writes through a replaced process.stderr.write', async () => {
  const { stdout, stderr } = await run(`process.stderr.write = line => process.stdout.write(line);${LOG}`)
  assert.deepEqual([linesOf(stdout).length, stderr], [2, ''])
})

test('writes any value, and errors without the requests that are attached to them', async () => {
  const program = `
    const log = logger.child({})
    const cycle = { get broken() { throw new Error('no') } }
    cycle.self = cycle
    const failure = Object.assign(new Error('declined'), { status: 402, config: { token: 'SECRET' } })
    log.info({ cycle, sizes: new Map([['a', new Set([1])]]), run() {}, nested: [failure] }, 'fields')
    log.info([1, 2], 'list')
    log.error(failure)
    logger.warn({ cycle, url: new URL('https://a.test/') }, 'own')
    log.child({ order: 1 }).child({ failure, ids: new Set([1]) }).info('child')
    log.info('%o, %s and %s', failure, failure, Object.create(null))
    log.info({}, failure)
    log.info({}, Symbol('message'))
    log.info('%s in %o', new Error('GET https://a.test/?key=SECRET'), { failure })`
  const { stderr } = await run(program)
  const [fields, list, error, own, child, formatted, , symbol] = linesOf(stderr)
  assert.deepEqual(
    [fields.cycle, fields.sizes, fields.run, fields.nested[0].status, list.value, own.url],
    [{ self: '[Circular]' }, [['a', [1]]], '[Function: run]', 402, [1, 2], 'https://a.test/'],
  )
  assert.deepEqual([error.msg, error.err.type, error.err.status], ['declined', 'Error', 402])
  assert.deepEqual([child.order, child.failure.message, child.ids], [1, 'declined', [1]])
  assert.match(formatted.msg, /declined.*, Error: declined and .*\{\}$/s)
  assert.equal(symbol.msg, 'Symbol(message)')
  assert.doesNotMatch(stderr, /SECRET/)
})
