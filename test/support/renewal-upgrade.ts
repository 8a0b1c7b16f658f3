/** The module that the command line loads for an upgrade that keeps a wrong timer. */
import { recordedUpgrades } from './renewals.ts'

export const subscription = recordedUpgrades().at(-1)!.next
