/** The questions about the tree of branches that decide how long a stop waits, and for what. */
import { BackgroundTask, type Branch, RUNNING, STOPPING, Wait } from './branch.ts'
import { Join } from './join.ts'

/**
 * Returns a branch that is being stopped, and those above it whose stop or failure is the cause. The list ends below
 * the first branch that goes on, such as one whose `race` has only stopped a loser.
 */
export function stoppedWith(branch: Branch): readonly Branch[] {
  const stopped: Branch[] = []
  for (let one: Branch | undefined = branch; one?.state === STOPPING || one?.isLost; one = one.parent)
    stopped.push(one)
  return stopped
}

/**
 * Whether a branch can go on only when an event arrives, or when its time for that event is up.
 * @param path the branches that wait for this one, since tasks may wait for each other
 */
export function waitsForEvent(branch: Branch, path: readonly Branch[] = []): boolean {
  const { waits } = branch
  if (waits instanceof Wait) return waits.types !== undefined && !waits.isPoll
  const isAtEvent = (below: Branch): boolean =>
    below.state === RUNNING && !path.includes(below) && waitsForEvent(below, [...path, branch])
  if (waits instanceof BackgroundTask) return isAtEvent(waits.branch)
  if (waits === undefined || waits.isShield) return false
  const parts = [...waits.running]
  // In a `race` with an event, a `sleep` is only the time limit for that event.
  return parts.some(isAtEvent) && parts.every(part => isAtEvent(part) || (waits.isRace && isSleep(part)))
}

function isSleep({ isPlain, waits }: Branch): boolean {
  return isPlain && waits instanceof Wait && waits.kind === undefined && waits.types === undefined
}

/** Whether a branch waits for that task, by itself or within a join. */
export function awaitsTask({ waits }: Branch, task: BackgroundTask): boolean {
  return waits instanceof Join ? waits.running.values().some(part => awaitsTask(part, task)) : waits === task
}
