/** Encodes the input of a verb for another process. */

import { encode } from '#actors/codec/codec.ts'
import type { VerbName } from '#actors/contract/contract.ts'
import { PerdureError, UnserialisableError } from '#actors/errors/errors.ts'

/** @throws PerdureError `InvalidEvent` for a value that cannot be stored, as the runtime would */
export function encodedRequest(verb: VerbName, input: unknown): ReturnType<typeof encode> {
  try {
    return encode(input)
  } catch (error) {
    if (!(error instanceof UnserialisableError)) throw error
    throw new PerdureError('InvalidEvent', `'${verb}': ${error.message}`)
  }
}
