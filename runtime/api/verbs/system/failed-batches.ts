/** The check of `doctor` for recent batches that have failed on some of their actors. */

import { joined } from '#actors/codec/split-bytes.ts'
import type { Api } from '#actors/contract/contract.ts'
import type { Finding } from '#actors/contract/system.ts'
import { NoActorsOfTypeError } from '#actors/errors/errors.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { readableState } from '#machines/index.ts'
import { BATCH_TYPE } from '#runtime/features/batches/batch-workflow.ts'

/** Nothing marks a failure as handled, so a batch is reported for this long after its start. */
const RECENT_MS = 7 * 24 * 3_600_000
/** The most batches that are checked. Each takes a read. */
const READ_MAX = 100
const NAMED_MAX = 3

export interface BatchState {
  readonly id: string
  readonly context: unknown
}

/** Newest first. */
export async function recentBatches(api: Pick<Api, 'list' | 'get'>): Promise<BatchState[]> {
  const query = { type: BATCH_TYPE, newerThanMs: RECENT_MS, order: 'newest', limit: READ_MAX } as const
  const listed = await api.list(query).catch((error: unknown) => {
    if (error instanceof NoActorsOfTypeError) return []
    throw error
  })
  return Promise.all(
    listed.map(async ({ id }) => ({ id, context: (await api.get({ address: id }))?.context })),
  )
}

export function recentBatchesIn(journal: Journal, now: number): BatchState[] {
  const listed = journal.list({
    type: BATCH_TYPE,
    startedFrom: now - RECENT_MS,
    order: 'newest',
    limit: READ_MAX,
  })
  return listed.map(({ address }) => {
    const record = journal.read(address)?.record
    return { id: address, context: record && readableState(joined(record.state)).context }
  })
}

export function batchFindings(batches: readonly BatchState[]): Finding[] {
  const failing = batches.flatMap(({ id, context }) => {
    const { failed, matched } = Object(context)
    return failed > 0 ? `${id} on ${failed} of ${matched} actors` : []
  })
  if (failing.length === 0) return []
  const more = failing.length > NAMED_MAX ? ', …' : ''
  return [
    {
      about: 'failed batches',
      verdict: STORED_NAME.warning,
      found: `${failing.length} (${failing.slice(0, NAMED_MAX).join(', ')}${more})`,
      advice:
        "the log names the actors, and 'perdure get' shows the last failure; a new batch can try them again",
    },
  ]
}
