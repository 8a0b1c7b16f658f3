/**
 * Decides how long the ended actors of each version are kept. The longest `retainMs` among a type's listed versions
 * applies to all of them. A version that is no longer listed also keeps its own time, which the journal has noted.
 */

import { retentionMsOf } from '#actors/model/definition.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { readSetting, type Setting, storeSetting } from '../../util/stored-setting.ts'
import type { Bindings } from '../step/bindings.ts'

export interface RetentionRule {
  readonly type: string
  readonly versions: readonly string[]
  readonly retainMs: number
}

/** A removed version whose ended actors are never deleted, although those of the listed versions are. */
export interface KeptVersion {
  readonly type: string
  readonly version: string
  /** The retention of the listed versions. */
  readonly retainMs: number
}

/** A version whose time was never noted counts as unlimited. */
function settingOf(type: string, version: string): Setting {
  return { scope: `$retainMs ${type}@${version}`, initial: String(Number.POSITIVE_INFINITY) }
}

/** The options that say how long something of an actor outlives it. */
const PERIODS = ['rememberIdsMs', 'reserveKeyMs'] as const
type Period = (typeof PERIODS)[number]

function periodSettingOf(type: string, period: Period): Setting {
  return { scope: `$${period} ${type}`, initial: '' }
}

/**
 * Returns the option of a type's newest version. An erasure without definitions gets the one with which it last ran.
 */
export function periodOf(
  { bindings, journal }: { readonly bindings: Bindings; readonly journal: Journal },
  type: string,
  period: Period,
): number | undefined {
  if (bindings.has(type)) return bindings.current(type)[period]
  const noted = readSetting(journal, periodSettingOf(type, period))
  return noted === '' ? undefined : Number(noted)
}

/** Notes how long actors, their ids and their keys are kept, for the time when a definition is not at hand. */
export function noteRetention(bindings: Bindings, journal: Journal): void {
  for (const type of bindings.types)
    for (const period of PERIODS)
      storeSetting(journal, periodSettingOf(type, period), String(bindings.current(type)[period] ?? ''))
  for (const definition of bindings.defined)
    storeSetting(journal, settingOf(definition.type, definition.version), String(retentionMsOf([definition])))
}

export function retentionRules(
  bindings: Bindings,
  journal: Journal,
): { readonly rules: RetentionRule[]; readonly keptVersions: KeptVersion[] } {
  const rules: RetentionRule[] = []
  const keptVersions: KeptVersion[] = []
  for (const type of new Set(bindings.all.map(({ type }) => type))) {
    const listed = bindings.versionsOf(type)
    const retainMs = retentionMsOf(listed)
    if (!Number.isFinite(retainMs)) continue
    const versions = listed.map(({ version }) => version)
    const stored = journal.counts().filter(row => row.type === type && row.count > 0)
    for (const version of new Set(stored.map(row => row.version))) {
      if (versions.includes(version)) continue
      const ownMs = Number(readSetting(journal, settingOf(type, version)))
      if (ownMs <= retainMs) versions.push(version)
      else if (Number.isFinite(ownMs)) rules.push({ type, versions: [version], retainMs: ownMs })
      else keptVersions.push({ type, version, retainMs })
    }
    rules.push({ type, versions, retainMs })
  }
  return { rules, keptVersions }
}
