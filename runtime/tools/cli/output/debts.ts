/** Prints the debts that a command has dropped. */

import type { ReceiptReply } from '#actors/contract/views.js'
import { debtText } from '#actors/model/debt.js'
import { printError } from './output.js'

/** On standard error, so that scripts can read the output. */
export function printDropped({ dropped = [] }: Pick<ReceiptReply, 'dropped'>): void {
  for (const debt of dropped) printError(`warning: dropped ${debtText(debt)}`)
}
