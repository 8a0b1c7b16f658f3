/** The parts of a stepper for a test that has no shard. They let every command pass. */
import type { StepperParts } from '#runtime/core/engine/stepper.ts'

const no = () => false
const nothing = () => undefined

export const PASSIVE_PARTS: StepperParts = {
  pause: { refuseIfPaused: no },
  sourceIntake: { refuseIfBlocked: no, redriveOwn: no },
  waitingForCode: undefined,
  overflow: { queueBehindOthers: no, queueIfNoRoom: no, release: no, storedTime: nothing },
  waitingCommands: { queues: new Map() },
  catchUp: undefined,
  lostAttempts: { beforeStep: nothing },
  suspended: { beforeStep: nothing, tryFirst: no },
  removedIds: { refuseIfRemoved: no, keepIdOfIgnored: nothing },
  pausedLookups: { pauseIfUnknown: no },
  timersFirst: { fireBeforeClaim: no },
  settlements: { pauseIfExpired: nothing, refuseIfUnfit: no, noteSettled: nothing },
  poisonLetters: { refuseStart: nothing },
  isAskWaiting: no,
}
