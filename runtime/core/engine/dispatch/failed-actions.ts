/** Keeps a custom action that has thrown among the problems, since nothing runs that action again. */

import { toErrorValue } from '#actors/codec/codec.ts'
import { ACTION_FAILED } from '#actors/errors/notices.ts'
import { typeOf } from '#actors/model/address.ts'
import type { Note } from '../fate/notices.ts'
import type { CustomAction } from '../step/step-result.ts'

const MESSAGE_CHARS_MAX = 1_000

export function failedActionNote({ address, name: action, seq }: CustomAction, thrown: unknown): Note {
  const { name, message } = toErrorValue(thrown)
  // The type of the event makes one problem of each action. It is reserved, so no actor could ever take the event.
  const event = { type: `$action:${action}` }
  return {
    name: ACTION_FAILED,
    command: { kind: 'message', commandId: ACTION_FAILED, target: address, event },
    seq,
    // The thrown error is not part of the message, by which problems are told apart.
    details: { action, thrown: { name, message: message.slice(0, MESSAGE_CHARS_MAX) } },
    describe: (count, entries) =>
      `a custom action of '${typeOf(address)}' has thrown, and is not run again (count: ${count}).\n` +
      `For ${address} that was after ${entries}: make up for the action, and then drop this notice. Work that must not be lost belongs in an activity`,
  }
}
