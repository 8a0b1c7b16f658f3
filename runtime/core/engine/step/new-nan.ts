/**
 * Fails a step that makes a new NaN or invalid date, as `cents + fee` does for an order from before the fee existed.
 *
 * If the actor or the command has such a value already, nothing shows whether the step has only passed that value on,
 * so the step is allowed. A replay is never checked.
 */

import { decode } from '#actors/codec/codec.ts'
import { type FoundNaN, findNaN } from '#actors/codec/nan.ts'
import { encodedNaNs } from '#actors/codec/plain-writer.ts'
import { joined } from '#actors/codec/split-bytes.ts'
import { isBuiltIn } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import { plainInvocations } from '#actors/model/record.ts'
import { stateFields } from '#machines/index.ts'
import type { Draft } from './draft.ts'

/**
 * @param command as its schema has returned it
 * @param resumePoint the point from which the step may have resumed the actor
 * @throws TypeError, which counts as a bug in the actor's code
 */
export function assertNoNewNaN(draft: Draft, command: Command, resumePoint: Uint8Array | undefined): void {
  // A step encodes all that it stores or sends, so most steps need no search.
  if (encodedNaNs.count === draft.encodedNaNsBefore) return
  if (draft.deps.isReplay || isBuiltIn(draft.record.address)) return
  if (wasGivenNaN(draft, command, resumePoint)) return
  const found = findMadeNaN(draft)
  if (found === undefined) return
  throw new TypeError(
    `${found.path} would be ${found.what}. If the code computes with a missing value, check the event with a ` +
      'schema, or give the value a default where it is read, as in fee ?? 0. To say that there is no value, store null',
  )
}

function wasGivenNaN(
  { before: { record, isNew } }: Draft,
  command: Command,
  resumePoint?: Uint8Array,
): boolean {
  if (findNaN(command)) return true
  // A reset, a fork or a retry brings earlier values in encoded form.
  const point = command.kind === 'operator' && 'point' in command.order ? command.order.point : resumePoint
  if (point !== undefined && findNaN(decode(point))) return true
  if (isNew) return false
  // Timers hold delayed events, and the tasks of an `each` hold the results that have come so far.
  const held = [record.timers, plainInvocations(record.invocations), stateFields(joined(record.state))]
  return findNaN(held) !== undefined
}

function findMadeNaN(draft: Draft): FoundNaN | undefined {
  for (const [place, value] of madeValues(draft)) {
    const found = findNaN(value)
    if (found !== undefined) return { path: place + found.path, what: found.what }
  }
  return undefined
}

/** Yields all that the step stores or sends, each with the name that an error gives it. */
function* madeValues({ record, effects, sends }: Draft): Generator<readonly [place: string, value: unknown]> {
  // The error with which an actor fails may well describe a NaN.
  for (const [name, value] of Object.entries(stateFields(joined(record.state))))
    if (name !== 'error') yield [name, value]
  for (const effect of effects) {
    if ('input' in effect) yield [`in the call of '${effect.src}', input`, effect.input]
    if ('event' in effect) yield [`in the message '${effect.event.type}', event`, effect.event]
  }
  for (const sent of sends)
    if (sent.kind === 'result' && sent.outcome.status === 'done')
      yield [`in the answer to ${sent.target}, output`, sent.outcome.output]
}
