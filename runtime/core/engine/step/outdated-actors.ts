/**
 * Loads active actors of edition 2 whose code has changed since their last step: their definition was edited under its version, or that
 * version is no longer registered. Such an **outdated** actor can be read at once. Before its next command it is upgraded, or else
 * suspended (commit/code-changes.ts).
 */

import { toErrorValue } from '../../../../actors/codec/codec.js'
import { UnavailableError } from '../../../../actors/errors/errors.js'
import { typeOf } from '../../../../actors/model/address.js'
import { type ActorRecord, plainRecord } from '../../../../actors/model/record.js'
import type { Journal } from '../../../../actors/ports/journal.js'
import { type EditedParts, editedRecord, outlinedCode, outlinedLogic } from '../../../../machines/index.js'
import { type ActorInstance, revive } from './actor-instance.js'
import type { Bindings } from './bindings.js'
import { withoutCode } from './without-code.js'

export type VersionedParts = EditedParts & Pick<ActorRecord, 'version' | 'generation'>

/** The actor of a present record. @throws UnavailableError if it lacks its code and is not outdated */
export function loadActor(stored: ActorRecord, journal: Journal, bindings: Bindings): ActorInstance {
  if (!bindings.isOutdated(stored)) return revive(stored, bindings.of(stored))
  const { address, version, generation } = stored
  const srcs = stored.child?.srcs ?? []
  const record = fitted(plainRecord(stored), srcs, bindings)
  if (record instanceof Error) return unfitActor(stored, record, journal, bindings)
  const binding = bindings.find(typeOf(address), version, srcs, address)
  // Its lists stay as they are stored, since a commit may write only their changes.
  return revive({ ...stored, state: record.state }, { ...binding, generation, upgrade: { record, binding } })
}

/** Returns the record as the present code continues it, or the reason why it cannot. */
export function fitted<Parts extends VersionedParts>(
  record: Parts,
  srcs: readonly string[],
  bindings: Bindings,
): Parts | Error {
  const { address, version } = record
  const type = typeOf(address)
  if (!bindings.hasVersion(type, version)) return missingVersion(type, version)
  try {
    const { logic, behavior } = bindings.find(type, version, srcs, address)
    const [was, is] = [bindings.outlineOf(record), behavior.outline()].map(root => outlinedCode(root, srcs))
    return editedRecord(record, logic, was, is, bindings.isRolledBack(record))
  } catch (cause) {
    return new Error(
      `it does not fit the edited ${type}@${version}: ${toErrorValue(cause).message}. ` +
        "Undo the edit, or give it a new version with 'previous' or 'migrate'",
    )
  }
}

export function missingVersion(type: string, version: string): Error {
  return new Error(
    `it runs ${type}@${version}, which is missing: list that version under 'previous', or upgrade the actor`,
  )
}

/** An actor that can hold commands, and be terminated, reset or upgraded. An upgrade finds the old code's outline in its behavior. */
function unfitActor(
  record: ActorRecord,
  problem: Error,
  journal: Journal,
  bindings: Bindings,
): ActorInstance {
  const { binding } = withoutCode(record, journal, bindings)
  const refuse = (): never => {
    throw new UnavailableError(problem.message, record.address, false)
  }
  // With `cancel`, it holds a stop by its parent instead of skipping its clean-up.
  const logic = { ...binding.logic, cancel: refuse, isCleaningUp: () => record.cancelled !== undefined }
  const old = outlinedCode(bindings.outlineOf(record))
  const { migration } = binding.behavior
  const behavior = {
    ...binding.behavior,
    ...(old && { kind: old.kind, logic: outlinedLogic(logic, old) }),
    migration: old?.kind === 'workflow' ? migration : { ...migration, workflow: undefined },
  }
  return revive(record, { ...binding, behavior, logic, edition: 2, problem })
}
