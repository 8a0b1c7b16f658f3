/**
 * Fills the pages of lists. The server may return fewer rows than were asked for, but views take such a page for the
 * last one, so further requests are made until the page is full.
 */
import type { AuditView } from '#actors/contract/audit.js'
import type { Input } from '#actors/contract/contract.js'
import { filledList, filledPage } from '#actors/contract/filled-page.js'
import type { ProblemMember } from '#actors/contract/problems.js'
import type { Callable, Output } from './client.js'

export type Filler<Name extends Callable> = (
  read: (input: Input<Name>) => Promise<Output<Name>>,
  input: Input<Name>,
) => Promise<Output<Name>>

export const FILLERS: { readonly [Name in Callable]?: Filler<Name> } = {
  list: filledList,
  audit: (read, input) => filledPage(read, input, ({ id }: AuditView) => id),
  problemMembers: (read, input) => filledPage(read, input, positionOf),
}

/**
 * Returns the position after which the next page of a problem's members begins. This must equal `memberPositionOf`,
 * which cannot be imported because its module needs `node:crypto`.
 */
export function positionOf({ address, letter }: ProblemMember): string {
  return letter === undefined ? address : `${address},${letter}`
}
