/** Reads the problems of one actor, such as its dead letters or its calls in doubt. */
import type { Input } from '#actors/contract/contract.ts'
import { filledPage, positionOf } from '#actors/contract/filled-page.ts'
import type { ProblemMember, ProblemView } from '#actors/contract/problems.ts'
import { call } from './client.ts'

/** Returns the members of a problem that belong to an actor or to its children: up to `limit` of each. */
export async function membersWithin(
  address: string,
  { id, type }: ProblemView,
  limit: number,
  signal?: AbortSignal,
): Promise<ProblemMember[]> {
  const read = (page: Input<'problemMembers'>) => call('problemMembers', page, signal)
  const readAfter = (after: string) =>
    filledPage(read, { id, type, after, limit, withCalls: true }, positionOf)
  // With the comma, a page begins before the actor's first letter. Other actors may sort between it and its children.
  const [own, ofChildren] = await Promise.all([readAfter(`${address},`), readAfter(`${address}/`)])
  return [
    ...own.filter(member => member.address === address),
    ...ofChildren.filter(member => member.address.startsWith(`${address}/`)),
  ]
}
