import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CommandHeldError, heldIn } from '#actors/errors/errors.ts'
import { shownError } from '#runtime/api/http/grants.ts'
import { grantsContract } from '#test/contracts/grants.contract.ts'
import {
  SECRET as CARD,
  plantedRuntime,
  requestFor,
  sampleInput,
  servedVerbs,
} from '#test/support/contract-requests.ts'

test('a grant admits no other verb, option or actor, even from a hook that gives it for everything', async t => {
  let grant: object = { caller: 'ann', events: ['BREAK', 'TRIGGER'] }
  const { runtime, plant } = await plantedRuntime(t, { authorize: () => grant as never })
  const letter = await plant('p')
  const statusOf = async (request: Request) => {
    const response = await runtime.fetch(request)
    assert.ok(!(await response.text()).includes(CARD), request.url)
    return response.status
  }
  for (const name of servedVerbs)
    assert.equal(await statusOf(requestFor(name, sampleInput(name, 'p', letter))), 403, name)
  for (const path of ['metrics', 'openapi.json', 'caller?type=payment&key=p', `blobs/${'0'.repeat(64)}`])
    assert.equal(await statusOf(new Request(`http://localhost/${path}`)), 403, path)
  const send = { address: 'payment/p', event: { type: 'BREAK' } }
  for (const isPacked of [false, true])
    assert.equal(await statusOf(requestFor('send', send, {}, isPacked)), 422)
  assert.equal(await statusOf(requestFor('ask', send)), 403)
  const others = [
    { start: { input: {} } },
    { delayMs: 5 },
    { holdIfFailed: true },
    { address: 'payment/p/child' },
    { address: 'perdure:schedule/s', event: { type: 'TRIGGER' } },
  ]
  for (const other of others)
    assert.equal(await statusOf(requestFor('send', { ...send, ...other })), 403, JSON.stringify(other))
  const events = ['BREAK']
  for (grant of [
    { caller: 'ann', events: 'BREAK' },
    { caller: '', events },
    { events },
    { caller: 'ann', events, keys: ['other'] },
    { caller: 'ann', events, argument: undefined },
    { caller: 'ann', events, fields: undefined },
    { caller: 'ann', events, fields: { by: undefined } },
    { caller: 'ann', events, fields: { type: 'TRIGGER' } },
    { caller: 'ann', events, fields: Promise.resolve({ by: 'ann' }) },
  ])
    assert.equal(await statusOf(requestFor('send', send)), 403, JSON.stringify(grant))
})

for (const isRemote of [false, true])
  test(`a customer of a ${isRemote ? 'client' : 'runtime'}`, t => grantsContract(t, isRemote))

test('the error for a held command has no position of the journal', () => {
  const held = new CommandHeldError('order/o', 'order@2', 9_000, true)
  assert.deepEqual(heldIn(shownError(held, { address: 'order/o' }, 3)), { position: 3, isFirst: true })
})
