/** Collects the pages of the verb `mentions` into the result that `runtime.mentions` and `perdure mentions` give. */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import type { MentionHit, MentionPage } from '#actors/contract/mentions.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { identityOf, rootOf } from '#actors/model/address.ts'

/** An actor that stores a searched text, itself or in one of its children. */
export interface MentioningActor {
  readonly type: string
  readonly key: string
  /** The actor's address, such as `order/o-1`. A hit with another `address` is in a child. */
  readonly id: string
  readonly hits: readonly MentionHit[]
}

/** What a search of all stored data has found. */
export interface Mentions {
  /** The actors with hits, in the order of their addresses. */
  readonly actors: readonly MentioningActor[]
  /** The hits that belong to no actor, such as the reason in the audit record of an erasure. */
  readonly otherHits: readonly MentionHit[]
  /** The histories that could not be searched, because an operator has accepted their loss. */
  readonly acceptedLosses: readonly string[]
  /** The kinds of data that no search covers. */
  readonly notSearched: readonly string[]
}

const NOT_SEARCHED = ['the contents of blobs', "NATS's streams", 'values that were hashed or reformatted']
const HITS_MAX = 100_000
/** How many unread parts an error lists in its details, and in its message. */
const UNREAD_LISTED_MAX = 1_000
const UNREAD_NAMED_MAX = 3

/** If a later page fails, as when the runtime stops, the rest counts as unread, so that the hits so far are not lost. */
export async function* mentionPages(api: Api, texts: readonly string[]): AsyncGenerator<MentionPage> {
  let page = await api.mentions({ texts })
  yield page
  while (page.next !== undefined) {
    try {
      page = await api.mentions({ texts, after: page.next })
    } catch (error) {
      const unread = [`the rest of the data: ${toErrorValue(error).message}`]
      page = { hits: [], rows: 0, unread, acceptedLosses: [] }
    }
    yield page
  }
}

/**
 * @throws PerdureError `Unavailable` if something was not read. Its `details` have the result so far, and `unread`.
 * `InvalidEvent` if there are too many hits.
 */
export async function collectMentions(pages: AsyncIterable<MentionPage>): Promise<Mentions> {
  const hits = new Map<string, MentionHit>()
  const unread = new Set<string>()
  const acceptedLosses = new Set<string>()
  for await (const page of pages) {
    for (const hit of page.hits) hits.set(JSON.stringify(hit), hit)
    if (hits.size > HITS_MAX)
      throw new PerdureError(
        'InvalidEvent',
        `mentions: found more than ${HITS_MAX} hits: search for a longer text`,
      )
    for (const part of page.unread) if (unread.size < UNREAD_LISTED_MAX) unread.add(part)
    for (const loss of page.acceptedLosses) acceptedLosses.add(loss)
  }
  const found = {
    ...byActor(hits.values()),
    acceptedLosses: [...acceptedLosses],
    notSearched: [...NOT_SEARCHED],
  }
  if (unread.size === 0) return found
  const named =
    [...unread].slice(0, UNREAD_NAMED_MAX).join('; ') + (unread.size > UNREAD_NAMED_MAX ? '; and more' : '')
  const message = `mentions: the search is incomplete. Run 'perdure doctor', and then search again. It could not read: ${named}`
  throw new PerdureError('Unavailable', message, { details: { ...found, unread: [...unread] } })
}

function byActor(hits: Iterable<MentionHit>): Pick<Mentions, 'actors' | 'otherHits'> {
  const byRoot = new Map<string, MentionHit[]>()
  const otherHits: MentionHit[] = []
  for (const hit of hits) {
    const root = hit.address && rootOf(hit.address)
    if (root === undefined) otherHits.push(hit)
    else byRoot.getOrInsert(root, []).push(hit)
  }
  const actors = [...byRoot.keys()].sort().map(root => ({ ...identityOf(root), hits: byRoot.get(root)! }))
  return { actors, otherHits }
}
