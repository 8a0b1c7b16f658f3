/**
 * Keeps Temporal values and `Float16Array` out of an actor while its shard still writes format 13. Release 2.0 can read
 * them (actors/codec/built-in-classes.ts), but would give the actor's code their stored form in place of an instance.
 * It also refuses a batch that selects several states or tags, since 2.0 would skip all its actors.
 *
 * Until 3.1: no live step runs below `FORMAT_OF.builtInClasses` after that, so this module can go.
 */

import { builtInInstances } from '#actors/codec/built-in-classes.ts'
import { encodedLength, toErrorValue } from '#actors/codec/codec.ts'
import { InvalidEventError, UnserialisableError } from '#actors/errors/errors.ts'
import { encodeToken } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import { FORMAT_OF } from '#actors/model/formats.ts'
import { hasSeveralValues, type ListFilter } from '#actors/model/list.ts'
import { temporalTypeOf } from '#actors/util/temporal.ts'
import type { Draft } from './draft.ts'

const NEWER_VALUE = `a Temporal value or a Float16Array, which needs format ${FORMAT_OF.builtInClasses} (see 'perdure format release')`

const NEWER_LIST = `a list, which needs format ${FORMAT_OF.listValues} (see 'perdure format release')`

/**
 * Returns the command for a live step. The error of a result loses such values, as it did in 2.0.
 * @throws InvalidEventError if an input or an event has one
 */
export function withoutNewerValues(draft: Draft, command: Command): Command {
  if (writesOlderFormat(draft) && isBatchOfSeveralValues(command))
    throw new InvalidEventError(command.target, 'one state and one tag', NEWER_LIST)
  if (!mayMeetNewerValues(draft) || !hasNewerValue(() => encodedLength(command))) return command
  if (command.kind === 'start' || command.kind === 'message')
    throw new InvalidEventError(command.target, 'a value that can be stored', NEWER_VALUE)
  if (command.kind !== 'result' || command.outcome.status !== 'error') return command
  return { ...command, outcome: { ...command.outcome, error: toErrorValue(command.outcome.error) } }
}

/** @throws UnserialisableError if the step would store or send such a value */
export function assertNoNewerValues(draft: Draft, command: Command): void {
  if (!writesOlderFormat(draft)) return
  // Unlike the values below, the attributes have not been encoded yet, so `builtInInstances` has not counted them.
  if (Object.values(draft.record.attributes ?? {}).some(temporalTypeOf))
    throw new UnserialisableError('', NEWER_VALUE)
  if (mayMeetNewerValues(draft) && storesNewerValue(draft, command))
    throw new UnserialisableError('', NEWER_VALUE)
}

function storesNewerValue({ binding, state, effects, sends, published }: Draft, command: Command): boolean {
  const output = command.kind === 'result' && command.outcome.status !== 'error' ? command.outcome : undefined
  const begun = effects.flatMap(effect => {
    if (effect.type === 'invoke') return [effect.input]
    return effect.type === 'timer' ? [effect.event] : []
  })
  return hasNewerValue(() => {
    binding.logic.encode(state)
    encodedLength([output, begun, sends, published])
  })
}

/** A process that has never encoded or restored such a value needs no search. */
function mayMeetNewerValues(draft: Draft): boolean {
  return writesOlderFormat(draft) && builtInInstances.count > 0
}

function isBatchOfSeveralValues(command: Command): boolean {
  if (command.kind !== 'start' || !command.target.startsWith(`${encodeToken('perdure:batch')}/`)) return false
  return hasSeveralValues((command.input as { readonly query?: ListFilter } | undefined)?.query ?? {})
}

function writesOlderFormat({ format, deps }: Draft): boolean {
  return format < FORMAT_OF.builtInClasses && deps.isReplay !== true
}

function hasNewerValue(encode: () => unknown): boolean {
  const before = builtInInstances.count
  encode()
  return builtInInstances.count > before
}
