/**
 * The two ways to stop a shard host cleanly: wait for running attempts, or leave them running. Both first step all
 * accepted commands.
 */
import type { Clock } from '../../actors/clock.js'
import type { Command, MemberSession } from '../../actors/command.js'
import { within } from '../within.js'
import type { ActivityRunner } from './dispatch/activity-runner.js'
import { goneFrom } from './dispatch/attempt-commands.js'
import type { PendingWorkScan } from './recovery/pending-work-scan.js'

interface EndingHost {
  readonly runner: ActivityRunner
  readonly isIdle: boolean
  readonly isOver: boolean
  whenIdle(): Promise<void>
  submit(command: Command): void
}

/** Time allowed for committing the results of attempts, however short the grace period was. */
const COMMIT_MS = 5_000

/**
 * Signals attempts to stop, waits up to `withinMs` for them, and commits their results. No attempt is active
 * afterwards.
 */
export async function drain(
  host: EndingHost,
  walk: Pick<PendingWorkScan, 'leaveInOrder'>,
  clock: Clock,
  withinMs: number,
): Promise<void> {
  host.runner.stop('the runtime stops')
  await within(clock, withinMs, async () => {
    // Accepted commands may have started more attempts.
    for (await host.runner.drain(); !host.isIdle && !host.isOver; await host.runner.drain())
      await host.whenIdle()
  })
  host.runner.abandon()
  await within(clock, COMMIT_MS, async () => {
    await host.whenIdle()
    if (host.isOver) return
    walk.leaveInOrder()
    await host.whenIdle()
  })
}

/**
 * Commits that the running attempts continue in this member's session, and returns whether that succeeded in time. If
 * not, they are aborted. Commits made or still being written may then say that they continue, so the next owner is
 * notified that they are lost.
 */
export async function detach(
  host: EndingHost,
  clock: Clock,
  withinMs: number,
  at: MemberSession,
): Promise<boolean> {
  host.runner.close()
  let leaving: readonly Command[] = []
  const isInTime = await within(clock, withinMs, async () => {
    await host.whenIdle()
    leaving = host.runner.leaving(at)
    for (const order of leaving) host.submit(order)
    await host.whenIdle()
  })
  if (isInTime && !host.isOver) return true
  host.runner.abort('the shard goes to another member')
  for (const { target } of leaving) host.submit(goneFrom(target, at))
  return false
}
