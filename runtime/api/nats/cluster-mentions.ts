/** The verb `mentions` for a cluster. Each page has one page of every shard that is not finished yet. */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Input } from '#actors/contract/contract.ts'
import type { MentionPage } from '#actors/contract/mentions.ts'
import { InvalidEventError, PerdureError } from '#actors/errors/errors.ts'
import { defined } from '#actors/util/defined.ts'
import { DeniedError } from '#cluster/index.ts'
import type { ShardRequests } from './shard-requests.ts'

/** Where a shard's next page begins. A shard's cursor also holds for its next owner. */
interface ShardCursor {
  readonly shard: number
  readonly after?: string
}

export async function mentionsOfAllShards(
  { texts, after }: Input<'mentions'>,
  requests: ShardRequests,
  shards: number,
): Promise<MentionPage> {
  const cursors: readonly ShardCursor[] =
    after === undefined
      ? Array.from({ length: shards }, (_, shard) => ({ shard }))
      : parseCursors(after, shards)
  const pages = await Promise.all(
    cursors.map(async ({ shard, ...from }) => {
      const page = await requests.of<MentionPage>(shard, 'mentions', { texts, ...from }).catch(unreadShard)
      return { ...inSource(`shard ${shard}`, page), shard }
    }),
  )
  const rest = pages.flatMap(({ shard, next }) => (next === undefined ? [] : { shard, after: next }))
  return {
    hits: pages.flatMap(page => page.hits),
    rows: pages.reduce((sum, page) => sum + page.rows, 0),
    unread: pages.flatMap(page => page.unread),
    acceptedLosses: pages.flatMap(page => page.acceptedLosses),
    ...defined({ next: rest.length > 0 ? JSON.stringify(rest) : undefined }),
  }
}

/** @throws InvalidEventError if the text is not the `next` of a page */
function parseCursors(text: string, shards: number): ShardCursor[] {
  const isCursor = ({ shard }: ShardCursor): boolean =>
    Number.isInteger(shard) && shard >= 0 && shard < shards
  try {
    const cursors: ShardCursor[] = JSON.parse(text)
    if (cursors.length > 0 && cursors.every(isCursor)) return cursors
  } catch {
    // The text is no JSON, or no list of objects.
  }
  throw new InvalidEventError('mentions', "the 'next' of a page as 'after'", 'another text')
}

/** Names the shard or file in what a page says about missing data. */
export function inSource(source: string, page: MentionPage): MentionPage {
  const named = (what: string) => `${source}, ${what}`
  return { ...page, unread: page.unread.map(named), acceptedLosses: page.acceptedLosses.map(named) }
}

/** The search goes on without a shard that does not answer. @throws an error that every shard would give */
function unreadShard(error: unknown): MentionPage {
  if (error instanceof DeniedError || (error instanceof PerdureError && error.code === 'InvalidEvent'))
    throw error
  return { hits: [], rows: 0, unread: [`all or a part: ${toErrorValue(error).message}`], acceptedLosses: [] }
}
