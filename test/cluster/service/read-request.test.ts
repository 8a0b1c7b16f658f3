/** Parsing of public requests from messages that any NATS client may have written. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { type PublicVerb, readRequest } from '#cluster/service/read-request.ts'

function read(verb: PublicVerb, tokens: string, headers: Record<string, string> = {}, body: unknown = '') {
  const bytes = body instanceof Uint8Array ? body : Buffer.from(body === '' ? '' : JSON.stringify(body))
  const head = Object.entries(headers).map(([name, value]) => [name, [value]] as const)
  return readRequest(
    { verb, subject: `shop.${verb}.${tokens}`, headers: head, body: bytes },
    { name: 'shop', limits },
  )
}

function refused(...args: Parameters<typeof read>): string {
  try {
    read(...args)
  } catch (error) {
    assert.ok(error instanceof PerdureError)
    assert.equal(error.code, 'InvalidEvent')
    return error.message
  }
  return assert.fail('it is refused')
}

test('an ask is parsed into a command and its wait options', () => {
  const asked = read(
    'ask',
    'order.o%2F1',
    { 'NATS-MSG-ID': 'order/o%2F1/a-1', 'perdure-until': 'caf%C3%A9', 'Perdure-Timeout': '50' },
    { type: 'APPROVE' },
  )
  assert.deepEqual(asked, {
    verb: 'ask',
    command: { kind: 'message', commandId: 'a-1', target: 'order/o%2F1', event: { type: 'APPROVE' } },
    isNamed: true,
    until: 'café',
    timeoutMs: 50,
  })
  const packed = read(
    'ask',
    'order.o-1',
    { 'content-type': 'application/msgpack' },
    encode({ type: '$start', input: new Date(0) }),
  )
  assert.ok(packed.verb === 'ask' && packed.command.kind === 'start' && !packed.isNamed)
  assert.deepEqual(packed.command.input, new Date(0))
})

test('options come from headers, and those of other verbs are ignored', () => {
  const headers = { 'Perdure-After': '3', 'Perdure-Limit': '2', 'Perdure-At-Seq': '1', 'Perdure-Until': 'x' }
  assert.deepEqual(read('history', 'order.o-1', headers), {
    verb: 'history',
    address: 'order/o-1',
    after: 3,
    limit: 2,
  })
  assert.deepEqual(read('get', 'order.o-1', { ...headers, 'Perdure-Child': 'pay/item%2E1' }), {
    verb: 'get',
    address: 'order/o-1/pay/item%2E1',
    after: 3,
    atSeq: 1,
  })
})

test('a near miss of a header is refused with the right one, and so is a child where no actor is named', () => {
  const end = { type: '$terminate', reason: 'r' }
  for (const name of ['Perdure-Chlid', 'perdure-children', 'Perdure-Child-Id', 'Perdure_Child'])
    assert.match(refused('ask', 'order.o-1', { [name]: 'pay' }, end), /the header Perdure-Child/)
  assert.match(refused('get', 'order.o-1', { 'Perdure-Childs': 'pay' }), /the header Perdure-Child/)
  assert.match(refused('get', 'order.o-1', { 'Perdure-AtSeq': '1' }), /the header perdure-at-seq/)
  assert.match(refused('ask', 'order.o-1', { 'Perdure-Timeout-Ms': '1' }, end), /the header perdure-timeout/)
  assert.match(refused('poll', 'mail', { 'Perdure-Child': 'pay' }), /no Perdure-Child with 'poll'/)
  assert.equal(read('get', 'order.o-1', { 'Perdure-Tenant': 'a', Child: 'b' }).verb, 'get')
})

test('an invalid request is refused, and the error names the problem', () => {
  assert.match(refused('get', 'order.o-1', { 'Perdure-After': '1.5' }), /perdure-after .* found '1\.5'/)
  assert.match(refused('history', 'order.o-1', { 'Perdure-Limit': '0' }), /from 1 .* found '0'/)
  assert.match(refused('ask', 'order.o-1', { 'Perdure-Timeout': '1e99' }, { type: 'A' }), /perdure-timeout/)
  assert.match(refused('ask', 'order.o-1', { 'Perdure-Until': '%' }, { type: 'A' }), /Perdure-Until/)
  assert.match(
    refused('ask', 'order.o-1', { 'Perdure-Until': 'a' }, { type: '$terminate', reason: 'r' }),
    /Perdure-Until/,
  )
  assert.match(refused('get', 'order.%6F'), /bad key/)
  assert.match(refused('get', 'order.o-1', { 'Perdure-Child': '/' }), /bad Perdure-Child/)
  assert.match(refused('ask', 'order.o-1'), /an empty body/)
})
