/**
 * The option `where` of `receive`. A condition is asked any number of times in a live run, and in a replay only about the event that it has
 * accepted. So it must leave no trace: it gets a frozen copy of the event, no random numbers, and none of the tools that have effects.
 */
import { types } from 'node:util'
import { copyKnown, freezeDeep, toErrorValue } from '#actors/codec/codec.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import { resumeBody, runDeterministically } from '../common/deterministic-window.ts'
import type { Wait } from './branch.ts'
import type { Recorder } from './recorder.ts'
import { WorkflowMistake } from './steps.ts'

/** An event that stays in the mailbox is copied once. */
const copies = new WeakMap<ActorEvent, ActorEvent>()

/** Runs `ask`, which may call `accepts`, with random values and the workflow's tools disabled. */
export function askingConditions<Result>(recorder: Recorder, ask: () => Result): Result {
  const { at, rules, format, admitEffect } = recorder
  const window = {
    at,
    rules,
    format,
    get seed(): number {
      return refuse('random values')
    },
  }
  // The tools call one of these two hooks before they send, emit, reply, log or decide a patch, and so they now throw.
  recorder.admitEffect = recorder.refuseTool = refuse
  try {
    return runDeterministically(window, () => {
      // A condition may read buffers that the workflow has filled with random bytes earlier. This restores those bytes.
      resumeBody(recorder)
      return ask()
    })
  } finally {
    recorder.admitEffect = admitEffect
    recorder.refuseTool = undefined
  }
}

/** Whether the condition of a `receive` holds, if it has one. @throws WorkflowMistake */
export function accepts({ id, where }: Wait, event: ActorEvent): boolean {
  if (where === undefined) return true
  try {
    const result = where(frozenCopy(event))
    if (!result) return false
    if (types.isPromise(result)) {
      // If the promise is rejected later, that must not end the process.
      result.catch(() => {})
      throw new Error('it returned a promise: expected a synchronous function')
    }
    // The condition is asked twice, to detect one that changes a variable, for example by adding the event's id to a
    // set of seen ids. Such a condition accepts the event only the first time.
    if (where(frozenCopy(event))) return true
    throw new Error(
      "it has accepted the event and then refused it: change variables after the receive, not in 'where'",
    )
  } catch (cause) {
    const message = `the condition of '${id}' failed for an event '${event.type}': ${toErrorValue(cause).message}`
    throw new WorkflowMistake(message, { cause })
  }
}

function frozenCopy(event: ActorEvent): ActorEvent {
  return copies.getOrInsertComputed(event, () => freezeDeep(copyKnown(event)))
}

function refuse(what: string): never {
  throw new Error(`'where' may only read, so use ${what} before or after the receive`)
}
