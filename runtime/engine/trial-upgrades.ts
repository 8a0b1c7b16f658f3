/**
 * Tries `migrate` on every active actor of an older version, as `upgrade` would. Writes nothing and runs no activity.
 */
import type { Address } from '../../actors/address.js'
import { toErrorValue } from '../../actors/codec.js'
import { CURRENT_FORMAT } from '../../actors/formats.js'
import type { Journal } from '../../actors/journal.js'
import type { Limits } from '../../actors/limits.js'
import { isWorkInProgress } from '../../actors/revision.js'
import { startOf } from './commit/first-entry.js'
import { revive } from './step/actor-instance.js'
import { applyCommand } from './step/apply-command.js'
import type { Bindings } from './step/bindings.js'

export interface UpgradeTrial {
  readonly type: string
  readonly from: string
  readonly to: string
  /** Actors that can be upgraded now, that must finish some work first, and that fail. */
  ready: number
  busy: number
  failed: number
  /** The first of those that fail. */
  readonly failures: { readonly actor: Address; readonly what: string }[]
}

const FAILURES_MAX = 20

interface TrialDeps {
  readonly journal: Journal
  readonly bindings: Bindings
  readonly limits: Limits
  readonly now: number
}

/** One trial for each older version that has active actors, of the types that have a `migrate`. */
export function tryUpgrades(deps: TrialDeps): readonly UpgradeTrial[] {
  const { journal, bindings } = deps
  return journal.counts().flatMap(({ type, version: from, status }) => {
    if (status !== 'active' || !bindings.hasVersion(type, from)) return []
    const { version: to, migration } = bindings.current(type)
    if (to === from || !migration.isDefined) return []
    const trial: UpgradeTrial = { type, from, to, ready: 0, busy: 0, failed: 0, failures: [] }
    const query = { type, version: from, status, roots: true, limit: deps.limits.pageRowsMax }
    let page = journal.list(query)
    for (; page.length > 0; page = journal.list({ ...query, after: page.at(-1)!.address }))
      for (const { address } of page) count(trial, address, deps)
    return trial
  })
}

function count(trial: UpgradeTrial, actor: Address, deps: TrialDeps): void {
  try {
    tryUpgrade(actor, trial.to, deps)
    trial.ready++
  } catch (error) {
    if (isWorkInProgress(error)) trial.busy++
    else if (trial.failed++ < FAILURES_MAX) trial.failures.push({ actor, what: toErrorValue(error).message })
  }
}

function tryUpgrade(target: Address, version: string, { journal, bindings, limits, now }: TrialDeps): void {
  // A quarantined actor is tried as it will be after its release.
  const { quarantine: _, ...record } = journal.read(target)!.record
  const start = startOf(record, journal)
  const order = { type: 'upgrade', version, ...(start && { start }) } as const
  const application = applyCommand(
    revive({ ...record, recent: [] }, bindings.of(record)),
    { kind: 'operator', commandId: 'trial', target, order },
    {
      position: journal.position + 1,
      now,
      limits,
      bindings,
      format: CURRENT_FORMAT,
      sendsMax: limits.pendingCommandsMax,
      sendsBytesMax: limits.pendingBytesMax,
    },
  )
  if (application.kind === 'refused') throw application.error
}
