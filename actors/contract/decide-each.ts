/**
 * Applies an operator's decision to a fixed set of actors, calls or dead letters, for the command line and the console.
 * The whole set is read before the first request, and each request is checked and audited by itself.
 */

import type { SeenCall } from '../model/settlement.ts'
import type { Api } from './contract.ts'
import { positionOf } from './filled-page.ts'
import type { ProblemMember } from './problems.ts'

/** The members in one page. The number is small, because each actor may come with thousands of calls. */
const PAGE_MEMBERS = 100
const ACTORS_AT_ONCE = 32

/** An actor, or something of that actor, as the operator has seen it (actors/model/seen.ts). */
export interface Target {
  readonly address: string
  readonly seen?: string | undefined
}

/** Reads the members of a problem with their calls, until it has `max` of them or more. */
export async function membersOf(
  id: string,
  read: Api['problemMembers'],
  max = Number.POSITIVE_INFINITY,
): Promise<ProblemMember[]> {
  const members: ProblemMember[] = []
  while (members.length < max) {
    const last = members.at(-1)
    const page = await read({ id, after: last && positionOf(last), limit: PAGE_MEMBERS, withCalls: true })
    if (page.length === 0) break
    members.push(...page)
  }
  return members
}

export function callsOf(members: readonly Pick<ProblemMember, 'address' | 'calls'>[]): (Target & SeenCall)[] {
  return members.flatMap(({ address, calls = [] }) => calls.map(call => ({ ...call, address })))
}

/** Returns the list by which a batch is limited to these targets. Of an actor's dead letters, it names the last. */
export function seenList(targets: readonly Target[]): [address: string, seen: string][] {
  return [...new Map(targets.map(({ address, seen = '' }) => [address, seen]))]
}

/**
 * Calls `decide` for each target, and returns the targets for which it has failed. Those of one actor keep their order.
 * Once the runtime cannot be reached, the remaining targets get that error without a request.
 */
export async function decideEach<One extends Target>(
  targets: readonly One[],
  decide: (target: One) => Promise<unknown>,
): Promise<Map<One, Error>> {
  const left = new Map<One, Error>()
  let outage: Error | undefined
  const byActor = Map.groupBy(targets, ({ address }) => address).values()
  const work = async () => {
    for (const ofActor of byActor)
      for (const target of ofActor)
        await (outage === undefined ? decide(target) : Promise.reject(outage)).catch(error => {
          left.set(target, error)
          if (error.code === 'Unavailable' && error.actorId === undefined) outage = error
        })
  }
  await Promise.all(Array.from({ length: ACTORS_AT_ONCE }, work))
  return left
}
