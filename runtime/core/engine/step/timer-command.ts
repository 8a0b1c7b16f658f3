/**
 * Makes the command for a due timer. Its id contains the actor's incarnation, because a restarted child numbers its
 * timers from 1 again and must not accept a due timer of the previous child.
 */
import type { TimerCommand } from '#actors/model/command.ts'
import type { ActorRecord, Timer } from '#actors/model/record.ts'
import { carried } from '#actors/model/trace-context.ts'

export function timerCommand(record: ActorRecord, { number, trace }: Timer): TimerCommand {
  const { address } = record
  return {
    kind: 'timer',
    commandId: commandIdOf(record, number),
    sender: address,
    target: address,
    ...carried(trace),
    timer: number,
  }
}

/**
 * Whether the command's timer is still set. A replay does not check the incarnation, because an old entry may have
 * applied the timer of a previous child at the same address.
 */
export function isTimerSet(
  record: ActorRecord,
  { commandId, timer }: TimerCommand,
  isReplay = false,
): boolean {
  const isSet = record.status === 'active' && record.timers.some(({ number }) => number === timer)
  return isSet && (isReplay || commandId === commandIdOf(record, timer))
}

function commandIdOf({ address, incarnation }: ActorRecord, number: number): string {
  return `${address}.${incarnation}.timer.${number}`
}
