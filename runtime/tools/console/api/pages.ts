/** Views take a page with fewer rows than they asked for as the last one, so their pages are filled. */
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

/** Must equal `memberPositionOf`, whose module needs `node:crypto`. */
export function positionOf({ address, letter }: ProblemMember): string {
  return letter === undefined ? address : `${address},${letter}`
}
