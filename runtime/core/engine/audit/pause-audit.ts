/**
 * Adds the audit records of `pause` and `resume` to the next commit. These two are not commands, so no step records
 * them. Every shard is asked to add the record, and only the shard of the address `WHOLE_RUNTIME` does.
 */

import { WHOLE_RUNTIME } from '#actors/contract/audit.ts'
import type { AuditRecord } from '#actors/model/audit.ts'
import type { Caller } from '#actors/model/caller.ts'
import type { Extension, Host } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { pauseRecord } from './audit-records.ts'

export class PauseAudit implements Extension {
  readonly #options: ShardOptions
  readonly #host: Pick<Host, 'wake'>
  readonly #waiting: { readonly record: AuditRecord; readonly done: () => void }[] = []
  /** The `done` callbacks of the records in the commit that is being written. */
  readonly #committing: (() => void)[] = []

  constructor(options: ShardOptions, host: Pick<Host, 'wake'>) {
    this.#options = options
    this.#host = host
  }

  /** Resolves once the record is durable, or could not be written. */
  async add(operation: 'pause' | 'resume', caller: Caller | undefined): Promise<void> {
    const { isHere, clock } = this.#options
    if (isHere?.(WHOLE_RUNTIME) === false) return
    this.#host.wake()
    return new Promise(done =>
      this.#waiting.push({ record: pauseRecord(operation, caller, clock.now()), done }),
    )
  }

  get wantsCommit(): boolean {
    return this.#waiting.length > 0
  }

  beforeCommit(open: OpenCommit): void {
    if (this.#waiting.length === 0) return
    for (const { record, done } of this.#waiting.splice(0)) {
      open.audit.push(record)
      this.#committing.push(done)
    }
  }

  committed(): void {
    while (this.#committing.length > 0) this.#committing.pop()!()
  }

  /** The records are lost and are not written again, but `add` must resolve all the same. */
  rolledBack(): void {
    this.committed()
  }

  stop(): void {
    this.committed()
    for (const { done } of this.#waiting.splice(0)) done()
  }
}
