/**
 * Checks the registered definitions against a journal: that they match those on which its actors were started, and that
 * `migrate` can upgrade the actors of older versions.
 */

import { toErrorValue } from '../../../actors/codec/codec.js'
import { SetupError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'
import type { Behavior } from '../../../actors/model/definition.js'
import { CURRENT_FORMAT } from '../../../actors/model/formats.js'
import { isWorkInProgress } from '../../../actors/model/revision.js'
import type { Journal } from '../../../actors/ports/journal.js'
import type { HostLogger } from '../../util/default-logger.js'
import { revive } from '../step/actor-instance.js'
import { applyCommand } from '../step/apply-command.js'
import type { Bindings } from '../step/bindings.js'
import { startOf } from '../step/history.js'

/**
 * The check at startup. Also warns about versions whose functions were edited.
 * @throws SetupError as `editedVersions` does
 */
export function assertFingerprints(bindings: Bindings, journal: Journal, logger: HostLogger): void {
  for (const { type, version } of editedVersions(bindings, journal))
    logger.warn(
      { type, version },
      'the functions of this version have changed since it was first run, and active actors now run the changed code: give incompatible changes a new version',
    )
}

/**
 * Actors are pinned to versions, so changing a version would change how their histories replay.
 * @returns the versions with the same structure but different functions
 * @throws SetupError `InvalidDefinition` if a structure differs
 */
export function editedVersions(bindings: Bindings, journal: Journal): readonly Behavior[] {
  const edited: Behavior[] = []
  for (const one of bindings.all) {
    const { type, version, fingerprint, sources } = one
    const recorded = journal.fingerprint(type, version, fingerprint)
    if (recorded !== fingerprint)
      throw new SetupError(
        'InvalidDefinition',
        `${type}@${version} has another structure than the one this journal's actors started on: ` +
          `expected fingerprint ${recorded}, found ${fingerprint}. Give the changed definition a new version ` +
          `and list the old one under 'previous', so that active actors finish on it` +
          (one.kind === 'workflow'
            ? ". If you have only added to 'actors', list the new names under 'addedActors'"
            : ''),
        { type, version, expected: recorded, found: fingerprint },
      )
    if (journal.fingerprint(type, `${version} sources`, sources) !== sources) edited.push(one)
  }
  return edited
}

/** In production a version must be given. @throws SetupError */
export function assertVersioned(bindings: Bindings): void {
  const unversioned = bindings.all.find(one => !one.versioned)
  if (unversioned === undefined) return
  throw new SetupError(
    'InvalidDefinition',
    `${unversioned.type} has no version: in production defineActor needs 'version', so that active actors keep the ` +
      'definition they started on when the code changes',
    { type: unversioned.type },
  )
}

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

/**
 * Tries `migrate` on every active actor of an older version, as `upgrade` would. Writes nothing and runs no activity.
 * Returns one trial for each such version, of the types that have a `migrate`.
 */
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
