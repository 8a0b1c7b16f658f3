/**
 * The two settings that an operator makes for a whole cluster: its pause (cluster-pause.ts), and the hold that keeps
 * its format from being raised (written-format.ts). Each setting is a key in the members bucket. Since a bucket can be
 * lost, the shards bucket and every member's directory have copies.
 *
 * Where the copies differ, the newest value replaces all others. So the end of a pause or hold is stored as a value
 * too, and not by deleting the key.
 *
 * Invariant: no copy goes back to an older value.
 */
import { type KV, Kvm } from '@nats-io/kv'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { ClusterConnection } from '../connection/connection.ts'
import type { Names } from '../connection/names.ts'
import { ClusterMetadata, openBucket, updateKey } from './buckets.ts'

/** The keys of the two settings in the members bucket. No member can have them as its id. */
export const PAUSE_KEY = STORED_NAME.clusterPause
export const WRITTEN_FORMAT = 'format.written'
export const SETTING_KEYS: readonly string[] = [PAUSE_KEY, WRITTEN_FORMAT]

export interface Setting {
  /** When an operator last changed it, in ms since 1970. It grows with each change, whatever the clocks say. */
  readonly changedAt?: number | undefined
  /**
   * For the format hold, the written format. A format cannot be taken back, so the value with the higher format is the
   * newer one, whatever `changedAt` says.
   */
  readonly written?: number
}

type Settings = Readonly<Record<string, Setting>>

/** The copy in a member's directory. */
export interface LocalSettings {
  readonly settings: Settings | undefined
  saveSettings(settings: Settings): void
}

export interface SettingsDeps {
  readonly connection: ClusterConnection
  readonly names: Names
  readonly localSettings?: LocalSettings
  onWarning?(message: string): void
}

export class OperatorSettings {
  readonly #deps: SettingsDeps
  readonly #metadata: ClusterMetadata
  #newest: Settings
  #saved: Settings
  #isRepairing = false

  constructor(deps: SettingsDeps) {
    this.#deps = deps
    this.#metadata = new ClusterMetadata(deps.connection, deps.names)
    this.#newest = deps.localSettings?.settings ?? {}
    this.#saved = this.#newest
  }

  /** The newest value that this process has seen; undefined if no operator has set one. */
  get<Value extends Setting>(key: string): Value | undefined {
    return this.#newest[key] as Value | undefined
  }

  /** Takes note of a stored value if it is the newest so far, and then saves it in this member's directory. */
  observe(key: string, value: Setting | undefined): void {
    const known = this.get(key)
    // Members also write the format's key themselves, when they raise the format. Until an operator has changed that
    // key, its value has no `changedAt`, and needs no copies.
    if (value === undefined || (known === undefined && value.changedAt === undefined)) return
    if (!isNewer(value, known)) return
    this.#newest = { ...this.#newest, [key]: value }
    this.#save()
  }

  /** Stores what `change` makes of the newest value, unless that is undefined. Returns the value afterwards. */
  async change<Value extends Setting>(
    key: string,
    now: number,
    change: (known: Value | undefined) => Value | undefined,
  ): Promise<Value | undefined> {
    this.observe(key, await this.#metadata.get(key))
    const { value } = await updateKey<Value>(await this.#membersBucket(), key, stored => {
      const known = this.#observeAndPickNewer(key, stored) ?? stored
      const changed = change(known)
      return changed && { ...changed, changedAt: Math.max(now, (known?.changedAt ?? 0) + 1) }
    })
    this.observe(key, value)
    await this.#updateMetadata(key)
    return value
  }

  /**
   * Writes the newest value of each setting to all its copies. Call it before joining, since buckets may have been lost
   * while no member ran.
   */
  async restore(replicas: number): Promise<void> {
    const { connection, names } = this.#deps
    const kv = await openBucket(connection.nc, names.membersBucket, replicas)
    for (const key of SETTING_KEYS) {
      const copy = await this.#metadata.get<Setting>(key)
      this.observe(key, copy)
      if (copy === undefined && this.get(key) !== undefined && (await kv.get(key))?.operation !== 'PUT')
        this.#deps.onWarning?.(
          `NATS has lost the setting of the ${key === PAUSE_KEY ? 'pause' : 'format hold'}, so it is restored from this member's directory ` +
            "and may be outdated: check it with 'perdure doctor'",
        )
    }
    await this.#updateCopies(kv)
  }

  /** Replaces lost and outdated copies. To be called with each heartbeat. */
  async repair(kv: KV): Promise<void> {
    if (this.#isRepairing) return
    this.#isRepairing = true
    try {
      this.#save()
      await this.#updateCopies(kv)
    } finally {
      this.#isRepairing = false
    }
  }

  async #updateCopies(kv: KV): Promise<void> {
    const keys = Object.keys(this.#newest)
    for (const key of keys)
      await updateKey<Setting>(kv, key, stored => this.#observeAndPickNewer(key, stored))
    for (const key of keys) await this.#updateMetadata(key)
  }

  async #updateMetadata(key: string): Promise<void> {
    await this.#metadata.update<Setting>(key, stored => this.#observeAndPickNewer(key, stored))
  }

  /** The value that must replace a stored one, if any. */
  #observeAndPickNewer<Value extends Setting>(key: string, stored: Value | undefined): Value | undefined {
    this.observe(key, stored)
    const newest = this.get<Value>(key)
    return newest !== undefined && isNewer(newest, stored) ? newest : undefined
  }

  #save(): void {
    if (this.#saved === this.#newest) return
    try {
      this.#deps.localSettings?.saveSettings(this.#newest)
      this.#saved = this.#newest
    } catch (error) {
      this.#deps.onWarning?.(
        `could not keep a copy of the pause or format hold, will retry: ${String(error)}`,
      )
    }
  }

  #membersBucket(): Promise<KV> {
    return new Kvm(this.#deps.connection.js).open(this.#deps.names.membersBucket)
  }
}

/** Compares by `written` first, and by `changedAt` only if the formats are equal. */
function isNewer({ written = 0, changedAt = 0 }: Setting, other: Setting = {}): boolean {
  return (written - (other.written ?? 0) || changedAt - (other.changedAt ?? 0)) > 0
}
