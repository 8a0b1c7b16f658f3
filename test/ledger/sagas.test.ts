/** The ledger with plans in which nested sagas meet the rows that matter to them, which the usual plans rarely bring together. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '#test/simulation/random.ts'
import { isSoak } from '#test/support/effort.ts'
import { drawProgram, stepsOf } from './actors/programs.ts'
import { drawPlan, type Move, type Plan } from './plan.ts'
import { play } from './play.ts'
import { ROWS, type RowName } from './rows.ts'
import { report, shrunk } from './shrink.ts'

const ALL_SEEDS = 200
const SEEDS = isSoak ? ALL_SEEDS : 20

const WEIGHTS = {
  send: 3,
  call: 1,
  down: 1,
  lost: 1,
  late: 1,
  recover: 2,
  cancel: 1.5,
  quarantine: 1,
  release: 2,
  retry: 2,
  recoverAndRetry: 1,
  retryCompensations: 4,
  settleSagas: 5,
  crash: 1,
  downForADay: 1.5,
  pause: 0.5,
} satisfies Partial<Record<RowName, number>>

function sagaPlan(seed: number): Plan {
  const plan = drawPlan(seed, seed % 20 === 0 ? 'directory' : 'virtual')
  const random = new Random(seed, 'sagas')
  const drawn = drawProgram(random, 'order', 'a', { saga: 20, givenUp: 20, tooLate: 10, all: 8 })
  // The run lives on after its sagas.
  const program = [...drawn, { kind: 'handler', name: 'a.0', body: [] } as const]
  const some = () => Array.from({ length: random.between(2, 5) }, () => random.weighted<RowName>(WEIGHTS))
  const first = random.pick<RowName>(['refundsDown', 'refundsDown', 'down', 'late'])
  const rows: RowName[] = [first, 'start', ...some(), 'backUp', ...some(), 'restore', ...some()]
  const moves = rows
    .filter(row => ROWS[row].hosts?.includes(plan.host) ?? true)
    .map(
      (row): Move => ({
        row,
        key: 'a',
        step: random.pick(stepsOf(program)),
        choice: random.between(0, 999),
        turns: random.chance(0.2) ? random.between(0, 4) : undefined,
      }),
    )
  const actors = [
    { type: 'order', key: 'a', program } as const,
    ...plan.actors.filter(({ type }) => type === 'account'),
  ]
  const verifies = seed % 40 === 0 || seed === SEEDS
  return { ...plan, actors, groups: [], moves, verifies }
}

const happened: string[] = []

async function playSagas(seed: number): Promise<void> {
  const plan = sagaPlan(seed)
  const result = await play(plan)
  happened.push(...result.lines)
  if (result.findings.length > 0) assert.fail(`seed ${seed}\n${report(...(await shrunk(plan, result, {})))}`)
}

for (let from = 1; from <= SEEDS; from += 20)
  test(`the six promises hold for the sagas of the seeds ${from} to ${from + 19}`, async () => {
    for (let seed = from; seed < from + 20; seed++) await playSagas(seed)
  })

test('compensations of those sagas were settled, and retried while their runs lived', async () => {
  for (const pattern of [/refund as sameKey/, /refund as failed/, /compensations of the living/]) {
    const hasHappened = () => happened.some(line => pattern.test(line))
    for (let seed = SEEDS + 1; seed <= ALL_SEEDS && !hasHappened(); seed++) await playSagas(seed)
    assert.ok(hasHappened(), `no line matches ${pattern}`)
  }
})
