/** Prints the debts that a command has dropped. */

import type { ReceiptReply } from '#actors/contract/views.ts'
import { debtText } from '#actors/model/debt.ts'
import { printError } from './output.ts'

/** Prints a warning for each debt. The warnings go to standard error, so that scripts can still read the output. */
export function printDropped({ dropped = [] }: Pick<ReceiptReply, 'dropped'>): void {
  for (const debt of dropped) printError(`warning: dropped ${debtText(debt)}`)
}
