/**
 * Fills the pages of lists. The server may return fewer rows than were asked for, but views take such a page for the
 * last one, so further requests are made until the page is full.
 */
import type { AuditView } from '#actors/contract/audit.ts'
import type { Input } from '#actors/contract/contract.ts'
import { filledList, filledPage, positionOf } from '#actors/contract/filled-page.ts'
import type { Callable, Output } from './client.ts'

export type Filler<Name extends Callable> = (
  read: (input: Input<Name>) => Promise<Output<Name>>,
  input: Input<Name>,
) => Promise<Output<Name>>

export const FILLERS: { readonly [Name in Callable]?: Filler<Name> } = {
  list: filledList,
  audit: (read, input) => filledPage(read, input, ({ id }: AuditView) => id),
  problemMembers: (read, input) => filledPage(read, input, positionOf),
}
