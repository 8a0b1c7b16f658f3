/** Runs the files of the guide to balances against a bank that loses responses, lists transfers late, and forgets keys. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { type AnyDefinition, type Client, createRuntime } from '#runtime/index.ts'
import { createTestRuntime, explore } from '#runtime/tools/testing/index.ts'
import { Random } from '#test/simulation/random.ts'
import { isSoak, slowTest } from '#test/support/effort.ts'
import { importPage, type PageWorkflow } from '#test/support/import-page.ts'
import { root } from '#test/support/root.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

type Amount = { owner: string; cents: number; status?: string }

const page = await importPage<{
  wallet: AnyDefinition
  sale: PageWorkflow
  payout: PageWorkflow
  bank: object
  sell(runtime: Client, id: string, sale: Amount & { soldAt: number }): Promise<unknown>
  payWeekly(runtime: Client, owner: string): Promise<unknown>
}>('docs/guides/balances.md')
const options = { actors: [page.wallet, page.sale, page.payout], logger: { warn() {}, error() {} } }

function openBank() {
  const keys = new Map<string, number>()
  const bank = {
    transfers: [] as (Amount & { isListed: boolean })[],
    happens: (_: 'outage' | 'failure' | 'late listing' | 'lost response') => false,
    nextDay() {
      keys.clear()
      for (const transfer of bank.transfers) transfer.isListed = true
    },
  }
  Object.assign(page.bank, {
    transfersTo: async (owner: string) => bank.transfers.filter(one => one.owner === owner && one.isListed),
    async transfer(owner: string, cents: number, key: string) {
      if (bank.happens('outage')) throw new Error('status 503')
      if ((keys.get(key) ?? cents) !== cents) throw new Error('that key had another amount')
      const status = bank.happens('failure') ? 'failed' : 'paid'
      if (!keys.has(key))
        bank.transfers.push({ owner, cents, status, isListed: !bank.happens('late listing') })
      keys.set(key, cents)
      if (bank.happens('lost response')) throw new Error('status 504')
    },
  })
  return bank
}

function sumOf(amounts: readonly Amount[], owner: string): number {
  return amounts.reduce(
    (sum, one) => (one.owner === owner && one.status !== 'failed' ? sum + one.cents : sum),
    0,
  )
}

/** Resolves once the wallet has been sent the credit. */
async function sellLongAgo(runtime: Client, id: string, amount: Amount): Promise<void> {
  await page.sell(runtime, id, { ...amount, soldAt: 0 })
  await runtime.actor(page.sale, id).output()
}

test('each week pays what is missing, after a lost response, a failed transfer and a negative credit', async () => {
  const bank = openBank()
  const now = '2026-01-01T00:00:00Z'
  await using runtime = await createTestRuntime({ ...options, now })
  await page.payWeekly(runtime, 'ann')
  const weeks = [[85], [85, 'lost response'], [85, 'failure'], [85], [-100], [130]] as const
  for (const [week, [cents, mishap]] of weeks.entries()) {
    bank.happens = what => what === mishap
    const sale = { owner: 'ann', cents, soldAt: Date.parse(now) + week * 7 * 86_400_000 }
    for (const _ of [1, 2]) await page.sell(runtime, `sale-${week}`, sale)
    await runtime.advance('7d')
    bank.nextDay()
  }
  assert.deepEqual(
    bank.transfers.map(({ cents, status }) => `${cents} ${status}`),
    ['85 paid', '85 paid', '85 failed', '170 paid', '30 paid'],
  )
})

test('two payouts pay a sale at most once, with a crash, repeat, failure or cancellation anywhere', async () => {
  const paid = new Set<number>()
  await explore(() => {
    const bank = openBank()
    return {
      ...options,
      async scenario(runtime) {
        await sellLongAgo(runtime, 's-1', { owner: 'ann', cents: 85 })
        for (const key of ['p-1', 'p-2']) {
          await runtime.actor(page.payout, key).start({ owner: 'ann' })
          await runtime
            .actor(page.payout, key)
            .output()
            .catch(() => {})
          bank.nextDay()
        }
      },
      check: () => void paid.add(sumOf(bank.transfers, 'ann')),
    }
  })
  assert.equal(Math.max(...paid), 85)
})

slowTest(
  'owners get what they have earned and never more, through guesses of an operator and three restores',
  async t => {
    const [bank, random] = [openBank(), new Random(1)]
    const folder = mkdtempSync(join(tmpdir(), 'perdure-balances-'))
    const open = (week: number) =>
      createRuntime({ ...options, limits: testLimits, path: join(folder, `data-${week}`) })
    let runtime = await open(0)
    t.after(() => runtime.stop().then(() => rmSync(folder, { recursive: true })))
    const owners = Array.from({ length: isSoak ? 100 : 30 }, (_, number) => `o${number}`)
    const sales: Amount[] = []
    const excessOf = (owner: string) => sumOf(bank.transfers, owner) - sumOf(sales, owner)
    let guesses = 0

    /** Also repeats all earlier sales. */
    async function sell(): Promise<void> {
      sales.push(...owners.map(owner => ({ owner, cents: random.between(1, 99) })))
      await Promise.all(sales.map((sale, number) => sellLongAgo(runtime, `sale-${number}`, sale)))
    }

    async function payAndGuess(owner: string, name: string): Promise<void> {
      const run = runtime.actor(page.payout, `${owner}-${name}`)
      await run.start({ owner })
      await until(async () => (await run.pending()).every(({ state }) => state !== 'running') || undefined)
      const reason = 'a guess'
      const guess = random.pick<() => Promise<unknown>>([
        () => run.cancel(reason),
        () => run.terminate(reason),
        () => run.erase(),
        () => run.retry(),
        () => run.reset({ toSeq: 1, reason, rerun: true }),
        ...(['done', 'failed', 'sameKey', 'newKey'] as const).map(
          as => () => run.settle('transfer', { as, reason }),
        ),
      ])
      if (random.chance(0.5))
        await guess().then(
          () => guesses++,
          () => {},
        )
    }

    async function payday(name: string): Promise<void> {
      await Promise.all(owners.map(owner => payAndGuess(owner, name)))
      assert.deepEqual(
        owners.filter(owner => excessOf(owner) > 0),
        [],
      )
    }

    bank.happens = what => random.chance(what === 'outage' || what === 'failure' ? 0.15 : 0.5)
    for (const week of [1, 2, 3]) {
      const backup = join(folder, `backup-${week}`)
      await runtime.backup(backup)
      await sell()
      await payday(`${week}`)
      await runtime.stop()
      // Only the first restore comes while the bank knows the keys. After the last, a payout precedes the lost sales.
      if (week > 1) bank.nextDay()
      await promisify(execFile)(process.execPath, [
        join(root, 'dist/bundle/main.js'),
        'restore',
        backup,
        join(folder, `data-${week}`),
      ])
      runtime = await open(week)
      await runtime.resume()
      if (week === 3) await payday('early')
      await sell()
      await payday(`${week}`)
      bank.nextDay()
    }
    bank.happens = () => false
    bank.nextDay()
    await Promise.all(
      owners.map(owner => runtime.actor(page.payout, `${owner}-last`).start({ owner }, { until: 'done' })),
    )
    assert.deepEqual(
      owners.filter(owner => excessOf(owner) !== 0),
      [],
    )
    assert.ok(guesses > owners.length / 2, `only ${guesses} guesses took effect`)
  },
)
