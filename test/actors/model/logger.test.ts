/** The messages that a workflow's log, or an activity's under a logger without children, passes on. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { childLogger, fieldsOfLine, type Logger } from '#actors/model/logger.ts'

function messageOf(write: (log: Logger) => void): string {
  let written = ''
  write(
    childLogger(
      {
        info: (_, message) => {
          written = message
        },
      },
      {},
    ),
  )
  return written
}

test('writes a value that its placeholder cannot format', () => {
  assert.match(
    messageOf(log => log.info('paid %j', { cents: 5n })),
    /^paid .*cents: 5n/,
  )
})

test('formats values without errors as they are', () => {
  assert.equal(
    messageOf(log => log.info('%j %O', { a: 1 }, new Set([1]))),
    '{"a":1} Set(1) { 1 }',
  )
})

test("writes an object's own text for %s, also if it holds an error", () => {
  class Outcome {
    readonly reason = Object.assign(new Error('declined'), { headers: { authorization: 'SECRET' } })
    toString() {
      return `failed: ${this.reason.message}`
    }
  }
  const converted = { ...new Outcome(), [Symbol.toPrimitive]: () => 'failed' }
  assert.equal(
    messageOf(log => log.info('%s, %s', new Outcome(), converted)),
    'failed: declined, failed',
  )
  const inspected = messageOf(log => log.info('%s %O', { ...new Outcome() }, new Outcome()))
  assert.match(inspected, /^\{ reason: .*declined/s)
  assert.doesNotMatch(inspected, /SECRET/)
})

test('leaves the credentials of an error out of a message, at any depth', () => {
  const error = Object.assign(new Error('declined by https://a.test/?key=SECRET'), {
    config: { headers: { authorization: 'SECRET' } },
  })
  for (const message of [
    messageOf(log => log.info(error)),
    messageOf(log => log.info('%s', error)),
    messageOf(log => log.info('failed', { reason: error })),
    messageOf(log => log.info('%j', [{ reason: error }])),
  ]) {
    assert.match(message, /declined/)
    assert.doesNotMatch(message, /SECRET/)
  }
})

test('logs an object that only inherits from Error as an error, not as its fields', () => {
  const error: Error = Object.assign(Object.create(Error.prototype), {
    message: 'declined',
    config: { headers: { authorization: 'SECRET' } },
  })
  assert.deepEqual(Object.keys(fieldsOfLine(error)), ['err'])
  assert.equal(
    messageOf(log => log.info(error)),
    'declined',
  )
  assert.equal(
    messageOf(log => log.info('%s', error)),
    'Error: declined',
  )
})

test('writes an error whose message cannot become a string', () => {
  const message = Object.assign(Object.create(null), { reason: 'declined' })
  assert.match(
    messageOf(log => log.info(Object.assign(new Error(), { message }))),
    /declined/,
  )
})
