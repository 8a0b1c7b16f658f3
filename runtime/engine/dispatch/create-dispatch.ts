/**
 * Creates all parts through which a host has effects outside: the dispatcher, the activity runner and the scan for pending
 * work.
 */
import type { Address } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import type { CommandSources } from '../inbox/command-sources.js'
import type { LostAttempts } from '../recovery/lost-attempts.js'
import { PendingWorkScan } from '../recovery/pending-work-scan.js'
import { PoisonLock } from '../shared/poison-lock.js'
import type { ShardHostOptions } from '../shared/shard-host-options.js'
import { ActivityRunner, type RunnerDeps } from './activity-runner.js'
import { Dispatcher } from './dispatcher.js'

interface Dispatch {
  readonly runner: ActivityRunner
  readonly dispatcher: Dispatcher
  readonly walk: PendingWorkScan
}

export function createDispatch(
  options: ShardHostOptions,
  lostAttempts: LostAttempts,
  sources: Pick<CommandSources, 'insideSize'>,
  host: Pick<RunnerDeps, 'submit' | 'read' | 'queues'>,
): Dispatch {
  const {
    journal,
    bindings,
    limits,
    clock,
    followers,
    logger,
    time,
    isStillOwned,
    isGone,
    onGone,
    onAttempt,
    observer,
    suspectsLock = new PoisonLock(),
  } = options
  const submit = (command: Command) => host.submit(command)
  const read = (address: Address) => host.read(address)
  const warn = (facts: object, message: string) => logger.warn(facts, message)
  const runner = new ActivityRunner({
    queues: host.queues,
    submit,
    read,
    counted: committed => lostAttempts.counted(committed),
    clock,
    limits,
    hasDeadlines: time !== 'event',
    live: (address, event) => followers.tellLive(address, event),
    mayBegin: () => isStillOwned?.() !== false,
    // A shard without a cluster has no other members, so their sessions have ended.
    isGone: at => isGone?.(at) !== false,
    lose: onGone ?? submit,
    suspectsLock,
    warn,
    began: onAttempt,
    observer,
  })
  const dispatcher = new Dispatcher({ journal, bindings, clock, limits, followers, runner, warn })
  const walk = new PendingWorkScan(lostAttempts, {
    journal,
    bindings,
    limits,
    countsWaiting: time === 'event',
    // Results that wait to be stepped are bounded too.
    hasSpace: kind => runner.hasSpace(kind) && sources.insideSize < limits.dispatchQueueMax,
    takeOverflow: kind => runner.takeOverflow(kind),
    wantsMore: kind => runner.wantsMore(kind),
    run: counted => runner.run(counted, clock.now()),
    submit,
    read,
    warn,
  })
  return { runner, dispatcher, walk }
}
