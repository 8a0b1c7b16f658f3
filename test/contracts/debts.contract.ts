/** What an embedded runtime and a cluster say about debts. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { AuditView } from '#actors/contract/audit.ts'
import { DROPPED } from '#actors/model/debt.ts'
import type { Client, Debt, Receipt, Runtime } from '#runtime/index.ts'
import { inShort, type keptLines, owingWithdrawal, requestsTo, withdrawal } from '#test/support/debtors.ts'
import { until } from '#test/support/until.ts'

/** The options of the runtime. */
export const DEBTORS = { actors: [withdrawal], authorize: () => 'bob', redact: ['iban'] }

const OWED = ['undo 1', 'event CREDIT 2', 'call transfer']

export async function debtsContract(
  t: TestContext,
  runtime: Runtime,
  client: Client,
  logger: ReturnType<typeof keptLines>,
): Promise<void> {
  const request = requestsTo(runtime)
  const audit = async (query: string) => (await request<{ records: AuditView[] }>(`audit?${query}`)).records
  const operate = (
    door: string,
    operation: 'cancel' | 'terminate' | 'reset' | 'erase',
    key: string,
  ): Promise<Pick<Receipt, 'dropped'>> => {
    const reason = 'stuck'
    const body = { reason, ...(operation === 'reset' && { toSeq: 1, rerun: true }) }
    if (door === 'http')
      return request(`actors/withdrawal/${key}/${operation}`, operation === 'erase' ? {} : body)
    const actor = (door === 'client' ? client : runtime).actor(withdrawal, key)
    if (operation === 'reset') return actor.reset({ toSeq: 1, reason, rerun: true })
    return operation === 'erase' ? actor.erase() : actor[operation](reason)
  }

  for (const operation of ['cancel', 'terminate', 'reset', 'erase'] as const)
    await t.test(`${operation} names what it drops in the reply, the log and the audit log`, async () => {
      for (const door of operation === 'erase' ? ['client'] : ['handle', 'client', 'http']) {
        const key = `${operation}-${door}`
        const [call] = await (await owingWithdrawal(runtime, key)).pending()
        const { debts } = await request<{ debts: Debt[] }>(`actors/withdrawal/${key}/debts`)
        assert.deepEqual([inShort(debts), debts[2]?.idempotencyKey], [OWED, call!.idempotencyKey])
        logger.lines.length = 0
        assert.deepEqual(
          (await operate(door, operation, key)).dropped,
          operation === 'cancel' ? [{ ...debts[1], mayReturn: true }, debts[2]] : debts,
        )
        const line = await until(async () => logger.matching(DROPPED)[0])
        const records = await audit(`type=withdrawal&key=${key}`)
        assert.deepEqual(
          records.map(record => record.operation),
          [operation],
        )
        for (const text of [line, JSON.stringify(records)]) {
          assert.match(text, operation === 'erase' ? /2 events.*a call/ : /CREDIT.*transfer/)
          assert.equal(text.includes(key), operation !== 'erase')
          assert.equal(/"undo"|1 compensation/.test(text), operation !== 'cancel')
        }
      }
    })

  await t.test('a paused call shows its redacted input', async () => {
    await owingWithdrawal(runtime, 'input')
    assert.match(
      JSON.stringify(await request('actors/withdrawal/input')),
      /"input":{"cents":8517,"iban":"\[redacted]"}/,
    )
  })

  await t.test('a batch names them in the audit log', async () => {
    await owingWithdrawal(runtime, 'batch')
    await runtime.batch('b', withdrawal, { prefix: 'batch' }, { terminate: 'stuck' })
    const { detail } = await until(async () => (await audit('type=withdrawal&key=batch'))[0])
    assert.match(detail!, /^dropped 1 compensation.*CREDIT.*transfer/)
  })

  await t.test('pause and resume are audited once each', async () => {
    await request('pause', { reason: 'the gateway charges twice' })
    await request('resume', {})
    const records = await until(async () => {
      const found = await audit('type=perdure:runtime')
      return found[0]?.operation === 'resume' ? found : undefined
    })
    assert.deepEqual(
      records.map(({ operation, caller, reason }) => [operation, caller, reason]),
      [
        ['resume', 'bob', undefined],
        ['pause', 'bob', 'the gateway charges twice'],
      ],
    )
  })
}
