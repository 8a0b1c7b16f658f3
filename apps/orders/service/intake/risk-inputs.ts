/** What a shop knows about a purchase, such as the account's age or its gateway's risk score. It is stored unhashed. */
import type { Intake } from '../../actors/common/purchase.ts'
import { givenFields } from './fields.ts'
import { signalName } from './signals.ts'

export const riskInputsMax = 32

/** Digits after a leading zero are a code, such as a postal code. */
const decimal = /^[+-]?((0|[1-9]\d*)(\.\d+)?|\.\d+)(e[+-]?\d+)?$/

/**
 * The valid inputs; undefined if there is none. The service and the training both call this.
 * @param onDropped gets the cause for each invalid input, which never contains its value
 */
export function readRiskInputs(given: unknown, onDropped?: (cause: string) => void): Intake['riskInputs'] {
  if (given === undefined || given === null) return undefined
  // PHP writes an empty object as an empty list.
  if (typeof given !== 'object' || (Array.isArray(given) && given.length > 0))
    return void onDropped?.('expected an object of names and values')
  const inputs = new Map<string, number | string>()
  for (const [givenName, givenValue] of givenFields(given)) {
    const [name, value] = [signalName.safeParse(givenName).data, normalizeRiskValue(givenValue)]
    if (value === '') continue
    if (name === undefined) onDropped?.('expected names of up to 32 letters and digits, such as age')
    else if (value === undefined)
      onDropped?.(`${name}: expected a number below 10^15, true, false, or a line of up to 100 characters`)
    else if (inputs.size === riskInputsMax) onDropped?.(`${name}: expected at most ${riskInputsMax} inputs`)
    else inputs.set(name, value)
  }
  return inputs.size === 0 ? undefined : Object.fromEntries(inputs)
}

/** A value in quotes counts like one without, since a file cannot tell them apart. Undefined if it is invalid. */
export function normalizeRiskValue(value: unknown): number | string | undefined {
  // `|| 0` turns -0 into 0.
  if (typeof value === 'number') return Math.abs(value) < 1e15 ? value || 0 : undefined
  if (typeof value === 'boolean') return Number(value)
  if (typeof value !== 'string') return undefined
  const text = value.normalize('NFKC').trim().toLowerCase()
  if (text.length > 100 || /[\p{Cc}\p{Cs}]/u.test(text)) return undefined
  if (text === 'true' || text === 'false') return Number(text === 'true')
  return decimal.test(text) ? normalizeRiskValue(Number(text)) : text
}

/** Returns an `onDropped` that warns only once, since every purchase may have the same mistake. */
export function createDropWarning(): (cause: string) => void {
  let hasWarned = false
  return cause => {
    if (!hasWarned)
      console.warn(`One of a purchase's riskInputs is dropped (${cause}). Further ones are not logged.`)
    hasWarned = true
  }
}

/** The service's one warning, for HTTP and the stream. */
export const onDroppedRiskInput = createDropWarning()
