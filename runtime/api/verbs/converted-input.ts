/** Finds the parts of an actor's input that cannot be sent again: the history has what the schema returned, not what it was given. */

import { takePayload } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import { type Address, typeOf } from '#actors/model/address.ts'
import type { ListingDeps } from './listing.ts'

const WHOLE = ['']

/** The fields that the schema of new actors would change, or '' for the whole input. Undefined without the code or the input. */
export async function convertedInput(
  address: Address,
  { journal, bindings }: ListingDeps,
): Promise<string[] | undefined> {
  const command = journal.entries(address, 0, 1)[0]?.command
  const start = command?.kind === 'message' ? command.start : command?.kind === 'start' ? command : undefined
  if (start === undefined || bindings?.has(typeOf(address)) !== true) return undefined
  const { parser } = bindings.current(typeOf(address))
  if (parser === undefined) return []
  const { input } = start
  // A schema may change the object that it gets.
  const given = takePayload(input).value
  // `parser.input` cannot wait for an asynchronous schema. This call runs the schema, and keeps the result for it.
  await parser.checkInput(given)
  const { value, problem } = parser.input(given)
  if (problem !== undefined) return WHOLE
  if (!hasFields(input) || !hasFields(value)) return isSame(input, value) ? [] : WHOLE
  return Object.keys(input).filter(field => !isSame(input[field], value[field]))
}

function isSame(a: unknown, b: unknown): boolean {
  return digest(a) === digest(b)
}

function hasFields(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
