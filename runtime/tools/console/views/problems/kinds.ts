/** The words for each kind of problem. */
import type { ProblemView } from '#actors/contract/problems.ts'

export const KINDS = {
  retrying: {
    title: 'Retrying actors',
    badge: 'Retrying',
    tone: 'warning',
    unit: 'actor',
    meaning: 'An activity has failed, and will be tried again',
    effect: 'The next attempt of each starts now, without waiting for its backoff.',
  },
  paused: {
    title: 'Paused calls',
    badge: 'Paused',
    tone: 'danger',
    unit: 'actor',
    meaning: 'Wait until you settle them',
    effect:
      'Another attempt could take effect twice, so none begins by itself. Look each call up at its service, and settle it. If a call moves no money or goods, give it the option harmless: true.',
  },
  inDoubt: {
    title: 'Calls in doubt',
    badge: 'In doubt',
    tone: 'danger',
    unit: 'call',
    meaning: 'Ended without an answer, and may have taken effect',
    effect:
      'No actor waits for these calls any more. Look each up at its service, undo its effect if it has had one, and close it.',
  },
  suspended: {
    title: 'Suspended actors',
    badge: 'Suspended',
    tone: 'danger',
    unit: 'actor',
    meaning: 'Wait until the cause is fixed',
    effect: 'Each tries to continue with the present code and limits. If that fails again, nothing changes.',
  },
  failed: {
    title: 'Failed actors',
    badge: 'Failed',
    tone: 'danger',
    unit: 'actor',
    meaning: 'Ended with an error, or lost a task',
    effect:
      'Each continues where it failed: the activity that failed runs again under its idempotency key, and nothing that succeeded is repeated. An actor is left as it is if it did more after the failure, such as a refund.',
  },
  deadLetter: {
    title: 'Dead letters',
    badge: 'Dead letter',
    tone: 'danger',
    unit: 'dead letter',
    meaning: 'Could not be applied',
    effect: 'Each is applied to its actor again, oldest first. Those that fail again remain dead letters.',
  },
} as const

export type Kind = keyof typeof KINDS

/**
 * Whether the problem is about failed background tasks. The name must equal `BACKGROUND_TASK` in
 * actors/model/problem.ts, which a browser cannot load.
 */
export const hasFailedTasks = ({ kind, activity }: ProblemView) => kind === 'failed' && activity === '(task)'

/** Whether the problem is about failed compensations. The name must equal `SAGA_COMPENSATION` in that module. */
const hasFailedUndos = ({ kind, activity }: ProblemView) => kind === 'failed' && activity === '(undo)'

/** Whether the problem is about blocked schedules. The name must equal `SCHEDULE_TICKS` in that module. */
export const isOfSchedules = ({ kind, activity }: ProblemView) => kind === 'failed' && activity === '(ticks)'

/** Whether the problem is about work that has not begun. The name must equal `UNBEGUN_WORK` in that module. */
export const lacksWork = ({ kind, activity }: ProblemView) => kind === 'failed' && activity === '(unbegun)'

/** Returns the badge of a problem. The kind `failed` also covers problems of actors that are still running. */
export function badgeOf(problem: ProblemView): string {
  if (hasFailedTasks(problem)) return 'Task failed, still running'
  if (hasFailedUndos(problem)) return 'Compensation failed, still running'
  if (isOfSchedules(problem)) return 'Falls behind its ticks'
  if (lacksWork(problem)) return 'Work not begun, still running'
  return KINDS[problem.kind].badge
}
