import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AuditView } from '#actors/contract/audit.ts'
import type { VerbName } from '#actors/contract/contract.ts'
import { debtText } from '#actors/model/debt.ts'
import { note, payment, plantedRuntime, requestFor, sampleInput } from '#test/support/contract-requests.ts'
import { filesWith } from '#test/support/stored-text.ts'

test('the audit log', async t => {
  const { runtime, path, plant } = await plantedRuntime(t, {
    authorize: (request: Request) => request.headers.get('x-user'),
  })
  const as = async (user: string, name: VerbName, input: Record<string, unknown>) => {
    const body = Object(await (await runtime.fetch(requestFor(name, input, { 'x-user': user }))).json())
    assert.ok(body.ok, `${name}: ${body.error?.message}`)
    return body
  }
  const audit = async (query: Record<string, unknown>): Promise<AuditView[]> =>
    (await as('eve', 'audit', query)).records
  const lines = async (query: Record<string, unknown>) =>
    (await audit(query)).map(({ operation, caller, via, reason, detail }) =>
      [operation, caller, via, detail, reason].filter(Boolean).join(' '),
    )

  await t.test('has each operation once, with who asked and why, newest first', async () => {
    const letter = await plant('p')
    const address = 'payment/p'
    await as('ann', 'send', { address, id: 'once', event: { type: 'NOTE' } })
    await as('ann', 'send', { address, id: 'once', event: { type: 'NOTE' } })
    await as('bob', 'retry', { address, reason: 'the bank is back' })
    await as('bob', 'quarantine', { address, reason: 'suspicious' })
    await as('ann', 'release', { address })
    await as('ann', 'dropDeadLetter', { id: letter, reason: 'a typo' })
    await as('bob', 'fork', { address, key: 'q', rerun: true, reason: 'to try' })
    await as('bob', 'reset', sampleInput('reset', 'p', ''))
    const { dropped = [] } = await runtime.actor(payment, 'p').terminate('fraud')
    assert.deepEqual(await lines({ type: 'payment', key: 'p' }), [
      `terminate program dropped ${debtText(dropped[0]!, 'payment/p')} fraud`,
      'reset bob http to entry 2 a test',
      `dropDeadLetter ann http dead letter ${letter} a typo`,
      'release ann http',
      'quarantine bob http suspicious',
      'retry bob http the bank is back',
      'send ann http NOTE',
    ])
    assert.deepEqual(await lines({ by: 'bob', limit: 2 }), [
      'reset bob http to entry 2 a test',
      'fork bob http to try',
    ])
    const { seq } = (await audit({ by: 'bob' })).at(-1)!
    const [entry] = (await as('eve', 'history', { address, after: seq! - 1, limit: 1 })).entries
    assert.deepEqual(entry.command.caller, { name: 'bob', via: 'http', reason: 'the bank is back' })
  })

  await t.test('names who started a batch for each of its actors, and is paged without gaps', async () => {
    for (let key = 0; key < 7; key++) await runtime.actor(note, `n-${key}`).start(undefined as never)
    const input = { query: { type: 'note' }, order: { terminate: 'spam' } }
    await as('cleo', 'start', { address: 'perdure:batch/b', input, until: 'done' })
    const expected = [...Array(7).fill('terminate cleo batch spam'), 'start cleo http terminate on note spam']
    assert.deepEqual(await lines({ by: 'cleo' }), expected)
    const all = await audit({})
    const paged: AuditView[] = []
    for (
      let page = await audit({ limit: 3 });
      page.length > 0;
      page = await audit({ limit: 3, after: page.at(-1)!.id })
    ) {
      paged.push(...page)
      await runtime.compact()
    }
    assert.deepEqual(paged, all)
  })

  await t.test('keeps the record of an erasure, but neither the key nor the reasons', async () => {
    const address = 'payment/secret-key'
    await plant('secret-key')
    await as('ann', 'send', { address, event: { type: 'NOTE' } })
    await as('ann', 'quarantine', { address, reason: 'secret-reason' })
    await runtime.compact()
    await as('ann', 'terminate', { address, reason: 'secret-reason' })
    await as('dana', 'erase', { address, reason: 'request 17' })
    assert.deepEqual(await lines({ type: 'payment', key: 'secret-key' }), [
      'erase dana http request 17',
      'terminate ann http',
      'quarantine ann http',
    ])
    assert.deepEqual([filesWith(path, 'secret-key'), filesWith(path, 'secret-reason')], [[], []])
  })
})
