/** The activity through which a schedule of format 4 (legacy-machine.ts) finishes the start of a tick. */
import type { AnyActorLogic, Snapshot } from 'xstate'
import { PerdureError } from '#actors/errors/errors.ts'
import type { ActorHandle } from '#runtime/core/handle/types.ts'
import { SCHEDULE_TYPE } from './schedule-actor.ts'
import type { BeginRequest } from './types.ts'

export async function beginTick(
  { type, key, input, unlessActive }: BeginRequest,
  handleOf: (type: string, key: string) => Pick<ActorHandle<AnyActorLogic, unknown>, 'start' | 'getSnapshot'>,
): Promise<boolean> {
  if (unlessActive !== undefined) {
    // Snapshots of every logic have a status.
    const before = (await handleOf(type, unlessActive).getSnapshot()) as Snapshot<unknown> | undefined
    if (before?.status === 'active') return false
  }
  try {
    // With an id, a repeated attempt does not reopen an actor that has ended meanwhile.
    await handleOf(type, key).start(input, { id: SCHEDULE_TYPE })
  } catch (error) {
    // The tick was started before, with an earlier input.
    if (!(error instanceof PerdureError) || !['IdConflict', 'AlreadyExists'].includes(error.code)) throw error
  }
  return true
}
