/** Draws the life of a cluster from a seed. NATS keeps its data in every step, so no history may ever be lost. */
import { Random } from '#test/simulation/random.ts'

export interface Absence {
  readonly member: string
  readonly signal: 'SIGTERM' | 'SIGKILL'
  readonly losesDisk: boolean
}

/** What happens while the members of a step are away. */
export type Trouble = 'erasure' | 'purge' | 'restart of NATS'

export type Step =
  | { readonly kind: 'rolling deploy' }
  | { readonly kind: 'loss of all disks'; readonly signal: Absence['signal'] }
  | { readonly kind: 'outage'; readonly absences: readonly Absence[]; readonly troubles: readonly Trouble[] }

export interface Plan {
  readonly members: readonly string[]
  /** Whether the members wait for one that restarts. */
  readonly waitsForRestarts: boolean
  readonly steps: readonly Step[]
}

export function planOf(seed: number, length: number): Plan {
  const random = new Random(seed, 'cluster life')
  const members = ['a', 'b', 'c', 'd'].slice(0, random.pick([2, 3, 3, 4]))
  const waitsForRestarts = random.chance(0.5)
  const step = (): Step => (random.chance(0.2) ? { kind: 'rolling deploy' } : outageOf(random, members))
  const steps = Array.from({ length }, step)
  // Every life loses all disks once.
  const replaced = random.pick([...steps.keys()])
  steps[replaced] = { kind: 'loss of all disks', signal: random.pick(['SIGTERM', 'SIGKILL'] as const) }
  return { members, waitsForRestarts, steps }
}

function outageOf(random: Random, members: readonly string[]): Step {
  const absence = (member: string, losesDisk: boolean): Absence => ({
    member,
    signal: random.pick(['SIGTERM', 'SIGKILL'] as const),
    losesDisk,
  })
  const first = random.pick(members)
  const absences = [absence(first, random.chance(0.3))]
  // One member always stays, since nothing could be purged otherwise.
  if (members.length > 2 && random.chance(0.6))
    absences.push(absence(random.pick(members.filter(member => member !== first)), false))
  const troubles = (['restart of NATS', 'purge', 'erasure'] as const).filter(() => random.chance(0.5))
  return { kind: 'outage', absences, troubles }
}

export function describeStep(step: Step): string {
  if (step.kind === 'rolling deploy') return step.kind
  if (step.kind === 'loss of all disks') return `${step.signal} to all members, which lose their disks`
  const absences = step.absences.map(
    ({ member, signal, losesDisk }) => `${signal} to ${member}${losesDisk ? ', which loses its disk' : ''}`,
  )
  return [...absences, ...step.troubles].join('; ')
}
