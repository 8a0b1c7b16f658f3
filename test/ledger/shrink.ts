/** Makes a failing plan smaller for as long as it breaks the same promise, and prints it. */

import { smallerPrograms, textOf } from './actors/programs.ts'
import type { Plan } from './plan.ts'
import { type PlayOptions, play, type Result } from './play.ts'
import { idOf } from './scene.ts'

const PLAYS_MAX = { virtual: 400, directory: 40, cluster: 15 }
/** A smaller plan that is merely slow is taken for one that hangs. That can mislead the report, but not the verdict. */
const TIMEOUT_MS = 5_000

/** The finding without its names and numbers. */
const kindOf = (finding = '') => finding.split('\n')[0]!.replace(/(?<=:.*)\S*[\d/]\S*/g, '')

export async function shrunk(plan: Plan, result: Result, options: PlayOptions): Promise<[Plan, Result]> {
  let best: [Plan, Result] = [plan, result]
  let playsLeft = PLAYS_MAX[plan.host]
  // Candidates before `index` have failed to shrink it. They get another try once all others have had theirs.
  for (let index = 0, hasShrunk = false; playsLeft > 0; playsLeft--) {
    const candidates = [...smallerPlans(best[0])]
    if (index >= candidates.length) {
      if (!hasShrunk || candidates.length === 0) break
      ;[index, hasShrunk] = [0, false]
    }
    const smaller = candidates[index]!
    const found = await play(smaller, { ...options, timeoutMs: TIMEOUT_MS })
    if (found.findings.some(one => kindOf(one) === kindOf(result.findings[0])))
      [best, hasShrunk] = [[smaller, found], true]
    else index++
  }
  return best
}

function* smallerPlans(plan: Plan): Generator<Plan> {
  const { actors, moves, groups, limits } = plan
  for (const actor of actors.filter(({ type }) => type !== 'account'))
    yield {
      ...plan,
      actors: actors.filter(one => one !== actor),
      moves: moves.filter(({ key }) => key !== actor.key),
    }
  for (const index of [...moves.keys()].reverse()) yield { ...plan, moves: moves.toSpliced(index, 1) }
  for (const index of groups.keys()) yield { ...plan, groups: groups.toSpliced(index, 1) }
  for (const name of Object.keys(limits))
    yield { ...plan, limits: Object.fromEntries(Object.entries(limits).filter(([one]) => one !== name)) }
  for (const setting of ['hasOneSlot', 'hasRetention'] as const)
    if (plan[setting]) yield { ...plan, [setting]: false }
  for (const [index, actor] of actors.entries())
    for (const program of smallerPrograms(actor.program, actor.type === 'shipment'))
      yield { ...plan, actors: actors.with(index, { ...actor, program }) }
  for (const [index, move] of moves.entries())
    if (move.turns !== undefined) yield { ...plan, moves: moves.with(index, { ...move, turns: undefined }) }
}

export function report(plan: Plan, { lines, findings }: Result): string {
  const setup = [
    ...Object.entries(plan.limits).map(([name, value]) => `${name} ${value}`),
    ...plan.groups.map(type => `a consumer group on ${type}`),
    ...(plan.hasOneSlot ? [plan.isSlotShared ? 'one shared slot' : 'one slot'] : []),
    ...(plan.hasRetention ? ['retention'] : []),
  ]
  return [
    [`on the ${plan.host} host`, ...setup].join(', with '),
    ...plan.actors
      .filter(({ program }) => program.length > 0)
      .map(actor => `${idOf(actor)} does: ${textOf(actor.program)}`),
    ...lines,
    ...findings.slice(0, 3).map(finding => `BROKEN ${finding}`),
  ]
    .map(line => `  ${line}`)
    .join('\n')
}
