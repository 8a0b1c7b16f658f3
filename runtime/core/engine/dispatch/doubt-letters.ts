/** Makes the letter that stands for a call in doubt in the journal. calls-in-doubt.ts decides which calls get one. */

import type { ErrorValue } from '#actors/errors/errors.ts'
import type { InvocationToken } from '#actors/model/command.ts'
import type { CallInDoubt, JournalEntry, StoppedCall } from '#actors/model/commit.ts'
import type { ActivitySource } from '#actors/model/logic.ts'
import { defined } from '#actors/util/defined.ts'
import { resultOf, STOPPED } from '../step/calls/attempt-commands.ts'
import type { StoppedTask } from '../step/calls/stopped-calls.ts'
import type { Attempt } from './attempt.ts'
import { LOOKUP_DELAY_MS } from './lookups.ts'

const ADVICE =
  "check that, and close it. If it only reads, give it the option harmless: true. If your code cleans up by itself, give it inDoubt: 'ignore'"
const WAS_STOPPED: ErrorValue = {
  name: 'InDoubt',
  message: `the call was stopped, and may have taken effect: ${ADVICE}`,
}
const HAS_FAILED: ErrorValue = {
  name: 'InDoubt',
  message: `the call has failed without an answer, and may have taken effect: ${ADVICE}`,
}

/** What is known of a call at the step that ends it. */
export interface Verdict {
  readonly isInDoubt: boolean
  /** Whether the code has got the call's error. Otherwise the call was stopped. */
  readonly hasFailed: boolean
  readonly lastError: ErrorValue | undefined
  readonly source: ActivitySource | undefined
  /** The attempt in this process whose function may yet tell more. */
  readonly attempt: Attempt | undefined
  /** Whether any other attempt may have read the idempotency key. */
  readonly mayHaveReadKey: boolean
  readonly awaitsWorker: boolean
  /** When the last attempt ends at the latest. */
  readonly endsAt: number
}

export interface EndedCall extends StoppedTask {
  readonly key: string
  /** The entry that has ended the call, and the time of its commit. */
  readonly entry: Pick<JournalEntry, 'seq' | 'position' | 'at'>
  readonly verdict: Verdict
}

export function idOf({ incarnation, epoch, task }: InvocationToken): string {
  return `${incarnation}-${epoch}-${task}`
}

/**
 * Returns the letter with all that the call's attempt has done so far.
 * @param endsAt when the last attempt ends at the latest
 */
export function letterOf(ended: EndedCall, endsAt: number): CallInDoubt {
  const { token, invocation, task, outcome, key, entry, verdict } = ended
  const { source, attempt, lastError } = verdict
  const isInputWithheld = source === undefined || source.policy.keepInput === false
  const hasLookup = source?.policy.lookup !== undefined
  const call: StoppedCall = {
    id: idOf(token),
    activity: invocation.src,
    seq: entry.seq,
    ...((!isInputWithheld || hasLookup) && defined({ input: task.input ?? source?.gainedInput })),
    ...(isInputWithheld && { isInputWithheld }),
    ...((verdict.mayHaveReadKey || attempt?.hasReadKey) && { idempotencyKey: key }),
    ...(invocation.inline !== undefined && { isInline: true }),
    ...(hasLookup && { lookupAt: endsAt + LOOKUP_DELAY_MS }),
    ...(verdict.awaitsWorker && { awaitsWorker: true }),
  }
  const failure = lastError ? ({ status: 'error', error: lastError, retry: false } as const) : STOPPED
  const command = resultOf(token, failure, undefined)
  const error = verdict.hasFailed ? HAS_FAILED : WAS_STOPPED
  const listed = { position: entry.position, at: entry.at, command, error, call }
  if (outcome?.status === 'done') return succeeded(listed, outcome.output)
  return attempt?.hasReturned ? succeeded(listed, attempt.output) : listed
}

/** Returns the letter that a later owner of the shard lists. By then, the attempt may have read its key. */
export function tentativeLetterOf(ended: EndedCall): CallInDoubt {
  const listed = letterOf(ended, ended.verdict.endsAt)
  return { ...listed, call: { ...listed.call, idempotencyKey: ended.key, isTentative: true } }
}

export function succeeded(listed: CallInDoubt, output: unknown): CallInDoubt {
  const { lookupAt: _, ...call } = listed.call
  return { ...listed, command: resultOf(listed.command.token, { status: 'done', output }, undefined), call }
}
