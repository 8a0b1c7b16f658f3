/** Plays a generated life: each week has traffic, and ends with a seeded deploy or incident. */
import { erasePresentPerson, welcomePerson } from './erasure.ts'
import { type Files, filesOf } from './files.ts'
import { BUSY, IDLE, Life } from './life.ts'
import { differences, historiesBeyondSlack, lateMarkers, operate, unboundedTables } from './promises.ts'
import { WEEKS } from './weeks.ts'

export interface Played {
  /** What each week has brought. */
  readonly weeks: readonly string[]
  /** How many bases were stored. */
  readonly bases: number
  /** The broken promises. */
  readonly findings: readonly string[]
}

/** @param kinds the rows of `WEEKS` from which each week is drawn */
export async function playLife(seed: number, length: number, kinds = kindsOf(seed)): Promise<Played> {
  await using life = new Life(seed)
  const weeks = Array.from({ length }, () => life.random.pick(kinds))
  await live(life, weeks).catch(error => life.findings.push(`on day ${life.day}: ${error.stack}`))
  return { weeks, bases: life.witness.bases, findings: [...life.witness.findings, ...life.findings] }
}

function kindsOf(seed: number): readonly string[] {
  return Object.keys(WEEKS).filter(kind => kind !== 'constant' || seed % 3 === 0)
}

async function live(life: Life, weeks: readonly string[]): Promise<void> {
  const all = [...BUSY, ...IDLE]
  let halfway: Files | undefined
  await life.begin()
  await welcomePerson(life)
  for (const [week, kind] of weeks.entries()) {
    await life.passWeek(week < weeks.length / 4 ? all : BUSY)
    life.findings.push(...historiesBeyondSlack(life))
    if (week + 1 >= weeks.length / 2) halfway ??= await filesOf(life)
    await WEEKS[kind]!(life)
  }
  const firstSeqs = new Map(all.map(address => [address, life.historyOf(address)[0]!.seq]))
  await life.passWeek(BUSY)
  const end = await filesOf(life)
  life.findings.push(
    ...unboundedTables(life, halfway!, end),
    ...lateMarkers(life, end, firstSeqs),
    ...differences(life),
  )
  await erasePresentPerson(life)
  await operate(life)
}
