/** A plan is all that a seed decides: the setup, the actors, and the rows that happen to them. It is plain data, so it can shrink. */
import { Random } from '#test/simulation/random.ts'
import { ACCOUNT, RECORD_BYTES_MAX } from './actors/parts.ts'
import { drawProgram, type RootType, stepsOf } from './actors/programs.ts'
import type { HostKind, Setup } from './hosts.ts'
import { FAULT_ROWS, ROWS, type RowName } from './rows.ts'
import type { Actor } from './scene.ts'

export interface Move {
  readonly row: RowName
  /** The key of an actor, and one of its business steps. */
  readonly key: string
  readonly step: string
  readonly choice: number
  /** The next move comes after that many turns of the event loop, in the middle of the work. Absent: when the runtime is quiet. */
  readonly turns?: number | undefined
}

export interface Plan extends Setup {
  readonly actors: readonly Actor[]
  readonly groups: readonly RootType[]
  /** The consumers' option of that name. */
  readonly gatherMs?: number
  readonly moves: readonly Move[]
  /** Whether `perdure verify` runs at the end, which costs a process. */
  readonly verifies: boolean
}

/** A real data directory costs ten times as much as the test runtime. */
const DIRECTORY_EVERY = 30

const LOW_LIMITS: Setup['limits'] = {
  activeActorsMax: 2,
  activitiesRunningMax: 2,
  commitCommandsMax: 1,
  heldCommandsMax: 1,
  actorChildrenMax: 1,
  actorInvocationsMax: 2,
}

export function drawPlan(
  seed: number,
  host: HostKind = seed % DIRECTORY_EVERY === 0 ? 'directory' : 'virtual',
): Plan {
  const random = new Random(seed, 'ledger')
  const roots = ['a', 'b', 'c'].slice(0, random.pick([1, 1, 2, 2, 3])).map((key): Actor => {
    const type = random.weighted({ order: 6, shipment: 2, wallet: 2 })
    return { type, key, program: type === 'wallet' ? [] : drawProgram(random, type, key) }
  })
  const actors: Actor[] = [...roots, { type: 'account', key: ACCOUNT, program: [] }]
  const usable = (name: RowName) => ROWS[name].hosts?.includes(host) ?? true
  // Each seed does without some rows, so that the others meet more often.
  const names = (Object.keys(ROWS) as RowName[]).filter(name => usable(name) && random.chance(0.7))
  const weights = Object.fromEntries(names.map(name => [name, ROWS[name].weight]))

  function move(row: RowName, { key, program }: Actor): Move {
    const step = random.chance(0.1) ? key : (random.pick(stepsOf(program)) ?? key)
    const turns = random.chance(0.25) ? random.between(0, 4) : undefined
    return { row, key, step, choice: random.between(0, 999), turns }
  }

  const starts = roots.flatMap(actor => [
    ...Array.from({ length: random.between(0, 2) }, () =>
      move(random.pick(FAULT_ROWS.filter(usable)), actor),
    ),
    ...(random.chance(0.25) ? [move('bug', actor)] : []),
    move('start', actor),
  ])
  const others = Array.from({ length: random.between(6, 18) }, () =>
    move(random.weighted<RowName>(weights), random.pick([...roots, ...actors])),
  )
  return {
    host,
    limits: {
      ...Object.fromEntries(Object.entries(LOW_LIMITS).filter(() => random.chance(0.12))),
      ...(seed % 11 === 0 && { activeActorBytesMax: 16 * 1024 }),
      // The calls that wait for a slot overflow the index.
      ...(seed % 4 < 2 && { queueOffersMax: 1 }),
      // A `fill` does not fail, and its record is stored in chunks.
      ...(seed % 4 === 2 && { recordBytesMax: 16 * RECORD_BYTES_MAX }),
    },
    hasOneSlot: random.chance(0.15),
    isSlotShared: seed % 2 === 0,
    hasRetention: random.chance(0.2),
    actors,
    groups: Array.from({ length: random.pick([0, 0, 0, 0, 1, 1, 2]) }, () => random.pick(actors).type),
    ...(seed % 5 < 2 && { gatherMs: host === 'virtual' ? 1_000 : 300 }),
    moves: [...starts, ...others],
    verifies: seed % (3 * DIRECTORY_EVERY) === 0,
  }
}
