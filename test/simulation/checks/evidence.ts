/** The data that the checks examine when a run has finished. */

import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { Bindings } from '#runtime/core/engine/step/bindings.ts'
import type { ShardService } from '#runtime/core/shard/shard-service.ts'
import type { Submission } from '../clients.ts'
import type { DurableModel } from '../durable-model.ts'
import type { EffectLedger } from '../outside.ts'

/** A shard, with the model of its durable state. */
export interface ShardEvidence {
  readonly journal: Journal
  readonly service: Pick<ShardService, 'readSync' | 'history'>
  readonly bindings: Bindings
  readonly durableModel: DurableModel
}

export interface Evidence {
  readonly shards: readonly ShardEvidence[]
  /** The shard that holds an actor. */
  of(address: Address): ShardEvidence
  readonly limits: Limits
  readonly given: readonly Submission[]
  readonly effects: EffectLedger
  fail(what: string): void
}

export interface CommittedState<Context> {
  readonly id: string
  readonly key: string
  readonly context: Context
  readonly value: unknown
  readonly status: string
  readonly durableModel: DurableModel
}

/** The current state of every root actor of a type. */
export function* actorsOf<Context>({ shards }: Evidence, type: string): Generator<CommittedState<Context>> {
  for (const { journal, service, durableModel } of shards)
    for (const { address } of journal.list({ type, limit: Number.MAX_SAFE_INTEGER })) {
      const [, key = '', child] = address.split('/')
      const seen = service.readSync(address)
      if (child !== undefined || seen === undefined) continue
      const { context, value, status } = seen.snapshot
      yield { id: address, key, context: context as Context, value, status, durableModel }
    }
}

/** An actor's history. */
export function entriesOf(evidence: Evidence, address: Address): readonly JournalEntry[] {
  return evidence.of(address).durableModel.entries.filter(entry => entry.address === address)
}
