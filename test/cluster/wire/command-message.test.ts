import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { encode } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { commandMessage, type WireMessage } from '#cluster/wire/command-message.ts'
import { headerFields } from '#cluster/wire/header.ts'
import { type ReadCommand, readCommand, type StoredMessage } from '#cluster/wire/read-command.ts'
import { anyPublicCommand } from '#test/support/commands.ts'
import { fewRuns, runs } from '#test/support/effort.ts'

const names = namesOf()
const deps = { name: 'perdure', identity: 'stream-1', limits }

/** The message as the stream stores it, with its subject rewritten by the partition mapping. */
function stored({ subject, headers, body }: WireMessage, more: Partial<StoredMessage> = {}): StoredMessage {
  const kept = subject.replace(/^perdure\.cmd\./, 'perdure.shard.7.')
  return {
    subject: kept,
    sequence: 12,
    fields: headerFields(headers.map(([name, value]) => [name, [value]])),
    body,
    ...more,
  }
}

/** Reads a message as a third-party client might publish it. */
function published(
  body: string | Uint8Array,
  headers: Readonly<Record<string, string>> = {},
  address = 'order.o-1',
): ReadCommand {
  return readCommand(
    {
      subject: `perdure.shard.7.${address}`,
      sequence: 12,
      fields: headerFields(Object.entries(headers).map(([name, value]) => [name, [value]])),
      body: Buffer.from(body),
    },
    deps,
  )
}

function assertRefused({ command, refusal }: ReadCommand, expected: RegExp): void {
  assert.equal(refusal?.code, 'InvalidEvent')
  assert.match(refusal.message, expected)
  // A refused command can be stored as a dead letter, and no actor handles its event.
  encode(command)
  assert.equal(command.kind === 'message' && command.event.type, '$unreadable')
}

suite('a command on the wire', () => {
  test('round-trips with any payload', async () => {
    await fc.assert(
      fc.property(anyPublicCommand(), command => {
        assert.deepStrictEqual(readCommand(stored(commandMessage(command, names)), deps), { command })
      }),
      { numRuns: runs(500) },
    )
  })

  test('round-trips as JSON too, for JSON payloads', async () => {
    const json = fc.jsonValue({ maxDepth: 3 }).map(value => JSON.parse(JSON.stringify(value)) as unknown)
    await fc.assert(
      fc.property(anyPublicCommand(json), command => {
        const message = stored(commandMessage(command, names))
        const body = Buffer.from(JSON.stringify(bodyOf(command)))
        const { contentType: _, ...fields } = message.fields
        assert.deepStrictEqual(readCommand({ ...message, body, fields }, deps), { command })
      }),
      { numRuns: runs(500) },
    )
  })

  test('carries its reply subject, and a Nats-Msg-Id made of actor and command id', () => {
    const command: Command = {
      kind: 'message',
      commandId: 'a/b #1',
      target: 'order/o-1/pay',
      event: { type: 'PAY' },
    }
    const message = commandMessage(command, names, { replyTo: 'perdure.r.client.1', repeat: 2 })
    assert.equal(message.subject, 'perdure.cmd.order.o-1')
    const headers = Object.fromEntries(message.headers)
    assert.equal(headers['Nats-Msg-Id'], 'order/o-1/a%2Fb%20%231/pay#2')
    assert.deepStrictEqual(readCommand(stored(message), deps), { command, replyTo: 'perdure.r.client.1' })
  })

  test('carries the awaited state, also in non-ASCII text, and the isCompact flag', () => {
    const command: Command = { kind: 'start', commandId: 's', target: 'order/o-1', input: 1 }
    const wish = { replyTo: 'perdure.r.client.1', until: '#prêt à 100%', isCompact: true }
    assert.deepStrictEqual(readCommand(stored(commandMessage(command, names, wish)), deps), {
      command,
      ...wish,
    })
  })

  test('is not sent if its kind is internal or its id has no UTF-8 form', () => {
    const timer: Command = { kind: 'timer', commandId: '1', target: 'order/o-1', timer: 3 }
    assert.throws(() => commandMessage(timer, names), { code: 'InvalidEvent', message: /kind 'timer'/ })
    const odd: Command = { kind: 'start', commandId: '\ud800', target: 'order/o-1', input: 1 }
    assert.throws(() => commandMessage(odd, names), { code: 'InvalidEvent', message: /lone surrogate/ })
  })
})

/** Random bodies, and valid ones with a few bytes changed. */
const anyBytes = fc.oneof(
  fc.uint8Array({ maxLength: 200 }),
  fc.uint8Array({ maxLength: 40 }).map(rest => Uint8Array.from([0xc1, ...rest])),
  fc
    .tuple(anyPublicCommand(), fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 }))
    .map(([command, changes]) => {
      const { body } = commandMessage(command, names)
      for (const [at, byte] of changes) body[at % body.length] = byte
      return body
    }),
)
const header = fc.oneof(fc.string({ maxLength: 20 }), fc.constantFrom('%', '1e999', 'perdure.r..', 'a/b/c'))
const anyHeaders = fc.dictionary(
  fc.constantFrom(
    'Nats-Msg-Id',
    'Perdure-Command-Id',
    'Perdure-Child',
    'Perdure-Reply',
    'Perdure-Delay',
    'Perdure-Start',
    'Perdure-Until',
    'traceparent',
    'tracestate',
  ),
  header,
)
const anyContent = fc.constantFrom(
  'application/json',
  'application/msgpack',
  'application/msgpack',
  'image/png',
  '',
)

const refusals: readonly [what: string, read: () => ReadCommand, expected: RegExp][] = [
  ['no JSON', () => published('{"type":'), /order\/o-1: expected a body of application\/json, found .*JSON/],
  ['an empty body', () => published(''), /found an empty body/],
  [
    'a tag without a name',
    () => published('{"type":"A"}', { 'Perdure-Until': '#' }),
    /Perdure-Until .* found '#'/,
  ],
  ['no UTF-8', () => published(Uint8Array.of(0x22, 0xff, 0x22)), /expected a body of application\/json/],
  [
    'an unknown content type',
    () => published('a', { 'content-type': 'text/xml' }),
    /content-type .* found 'text\/xml'/,
  ],
  ['a list', () => published('[1]'), /expected an event: .* found an array/],
  ['an event without type', () => published('{"by":"ann"}'), /found an object without a 'type'/],
  ['an empty type', () => published('{"type":""}'), /non-empty string/],
  ['an unknown order', () => published('{"type":"$stop"}'), /'\$cancel' or '\$terminate', found '\$stop'/],
  [
    'a misspelt start',
    () => published('{"type":"$start","inputs":1}'),
    /'input' and 'event' .* found 'inputs'/,
  ],
  [
    'a terminate without reason',
    () => published('{"type":"$terminate"}'),
    /a non-empty string as the 'reason'/,
  ],
  [
    'a delayed start',
    () => published('{"type":"$start"}', { 'Perdure-Delay': '5' }),
    /no delay with '\$start'/,
  ],
  [
    'a non-numeric delay',
    () => published('{"type":"A"}', { 'Perdure-Delay': 'soon' }),
    /Perdure-Delay between 0 .*'soon'/,
  ],
  ['a negative delay', () => published('{"type":"A"}', { 'Perdure-Delay': '-1' }), /found '-1'/],
  [
    'a foreign reply subject',
    () => published('{"type":"A"}', { 'Perdure-Reply': '$JS.API.x' }),
    /perdure\.r\./,
  ],
  [
    'a wildcard reply subject',
    () => published('{"type":"A"}', { 'Perdure-Reply': 'perdure.r.a.*' }),
    /perdure\.r\./,
  ],
  ['a long id', () => published('{"type":"A"}', { 'Perdure-Command-Id': 'x'.repeat(300) }), /300 characters/],
  ['an id badly encoded', () => published('{"type":"A"}', { 'Perdure-Command-Id': '50%' }), /found '50%'/],
  ['a malformed child', () => published('{"type":"A"}', { 'Perdure-Child': 'a//b' }), /bad Perdure-Child/],
  [
    'a start of a child',
    () => published('{"type":"$start"}', { 'Perdure-Child': 'a' }),
    /started by its parent/,
  ],
  ['an unencoded key', () => published('{"type":"A"}', {}, 'order.ann@x'), /bad key: .* found 'ann@x'/],
  ['an over-encoded key', () => published('{"type":"A"}', {}, 'order.%41'), /bad key: .* found '%41'/],
  ['lower-case escapes in a key', () => published('{"type":"A"}', {}, 'order.%c3%bc'), /bad key/],
  [
    'an oversized body',
    () => published(JSON.stringify({ type: 'A', x: 'x'.repeat(600_000) })),
    /600012 bytes|bytes, at most/,
  ],
  ['too deep', () => published(`{"type":"A","x":${'['.repeat(9_000)}${']'.repeat(9_000)}}`), /nested deeper/],
  ['a malformed start', () => published('{"type":"A"}', { 'Perdure-Start': '{' }), /a Perdure-Start that is/],
]

suite('a command from a third-party publisher', () => {
  test('needs only a body: its id defaults to the Nats-Msg-Id, then to its stream position', () => {
    const event = { type: 'APPROVE', by: 'ann' }
    const body = JSON.stringify(event)
    const of = (commandId: string) => ({
      command: { kind: 'message', commandId, target: 'order/o-1', event },
    })
    assert.deepStrictEqual(published(body), of('stream-1.12'))
    assert.deepStrictEqual(published(body, { 'Nats-Msg-Id': 'order/o-1/c%201' }), of('c 1'))
    assert.deepStrictEqual(published(body, { 'Nats-Msg-Id': 'bare' }), of('bare'))
    const both = { 'Nats-Msg-Id': 'order/o-1/c1#1', 'perdure-command-id': 'c1' }
    assert.deepStrictEqual(published(body, both), of('c1'))
  })

  test('may carry a start input in its body or in a header', () => {
    const command = {
      kind: 'message',
      commandId: 'stream-1.12',
      target: 'order/o-1',
      event: { type: 'ADD' },
      start: { input: { for: 'ann' } },
    }
    assert.deepStrictEqual(published('{"type":"ADD"}', { 'Perdure-Start': '{"for":"ann"}' }), { command })
    const packed = Buffer.from(encode({ for: 'ann' })).toString('base64url')
    const headers = { 'Perdure-Start': packed, 'Content-Type': 'application/msgpack' }
    assert.deepStrictEqual(published(encode({ type: 'ADD' }), headers), { command })
    const body = { type: '$start', input: { for: 'ann' }, event: { type: 'ADD' } }
    assert.deepStrictEqual(published(JSON.stringify(body)), { command })
  })

  test('may be delayed by years', () => {
    const delayMs = 100 * 365 * 86_400_000
    const { command, refusal } = published('{"type":"A"}', { 'Perdure-Delay': String(delayMs) })
    assert.equal(refusal, undefined)
    assert.equal(command.kind === 'message' && command.delayMs, delayMs)
  })

  for (const [what, read, expected] of refusals)
    test(`is refused with a reason: ${what}`, () => assertRefused(read(), expected))

  test('keeps its reply subject when it is refused', () => {
    const { replyTo } = published('[]', { 'Perdure-Reply': 'perdure.r.client.1' })
    assert.equal(replyTo, 'perdure.r.client.1')
  })

  test('is read without throwing, whatever its bytes are', async () => {
    const subject = fc.oneof(fc.constant('order.o-1'), fc.string({ maxLength: 20 }))
    await fc.assert(
      fc.property(anyBytes, anyHeaders, anyContent, subject, (body, given, contentType, address) => {
        const { command, refusal } = published(body, { ...given, 'content-type': contentType }, address)
        encode(command)
        if (refusal !== undefined) assert.match(refusal.message, /expected .*found|at most/s)
        // The reader keeps no state from that message.
        const next = published(encode({ type: 'A', list: [100, 64, 127] }), {
          'content-type': 'application/msgpack',
        })
        assert.deepStrictEqual((next.command as { event?: unknown }).event, {
          type: 'A',
          list: [100, 64, 127],
        })
      }),
      { numRuns: fewRuns(5_000) },
    )
  })
})

function bodyOf(command: Command): unknown {
  if (command.kind === 'start') return { type: '$start', input: command.input }
  if (command.kind === 'message')
    return command.start ? { type: '$start', ...command.start, event: command.event } : command.event
  if (command.kind === 'operator' && command.order.type === 'terminate')
    return { type: '$terminate', reason: command.order.reason }
  throw new Error(`a ${command.kind} command does not come from outside`)
}

test('an event is never written so that it would be read as another command', () => {
  for (const type of ['$start', '$call', '$cancel', '$terminate']) {
    const command: Command = { kind: 'message', commandId: 'c', target: 'order/o-1', event: { type } }
    assert.throws(() => commandMessage(command, names), /is reserved/)
  }
})

test('a command is refused if parsing would change the digits of an integer', () => {
  const rounded = /an integer beyond 2\^53 in 'to', which would be rounded/
  assertRefused(published('{"type":"PAY","to":1234567890123456789}'), rounded)
  assertRefused(published('{"type":"PAY"}', { 'Perdure-Start': '{"to":1234567890123456789}' }), rounded)
  assert.equal(published('{"type":"PAY","to":"1234567890123456789"}').refusal, undefined)
})
