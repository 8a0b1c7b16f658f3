/** Reads an actor's states from the feeds of its shard's owner. */
import { encode } from '../../actors/codec.js'
import type { Input } from '../../actors/contract.js'
import { onAbort } from '../../actors/on-abort.js'
import type { ActorView } from '../../actors/views.js'
import { Wakeup } from '../../actors/wakeup.js'
import type { OwnersFeed, OwnersFeedListener } from '../../cluster/index.js'
import type { StatesListener } from '../client/remote/watching.js'
import type { FeedRequest } from './feed.js'
import { readFeedMessage } from './feed-messages.js'

/** Opens a feed at the owner of a shard. */
export type OpenFeed = (request: Uint8Array, listener: OwnersFeedListener) => OwnersFeed

/** Reads one feed, until it ends or the returned function is called. @throws an error when the owner cannot be asked now */
export function readFeed(request: FeedRequest, open: OpenFeed, listener: StatesListener): () => void {
  let isOver = false
  const finish = (last: () => void) => {
    if (isOver) return
    isOver = true
    last()
  }
  const lost = (error: unknown) => finish(() => listener.lost(error))
  const receive = (bytes: Uint8Array) => {
    const message = readFeedMessage(bytes)
    if (message.kind === 'end' || message.kind === 'error') feed.end()
    if (message.kind === 'error') return lost(message.error)
    listener.answered()
    if (message.kind === 'end') finish(listener.ended)
    else listener.next(message.kind === 'state' ? message.view : undefined)
  }
  const feed = open(encode(request), {
    next: bytes => {
      try {
        if (!isOver) receive(bytes)
      } catch (error) {
        feed.leave()
        lost(error)
      }
    },
    moved: () => finish(listener.ended),
    lost,
  })
  return () => finish(() => feed.leave())
}

/** The verb `changes`. The next feed is opened only when the reader has consumed the last, which bounds what is buffered. */
export async function* changesFromFeeds(
  { address, after, signal, onOpen }: Input<'changes'>,
  open: OpenFeed,
): AsyncGenerator<ActorView> {
  const changed = new Wakeup()
  const views: ActorView[] = []
  let cursor = after
  let failure: { readonly error: unknown } | undefined
  let closeFeed: (() => void) | undefined
  const listener: StatesListener = {
    answered: () => onOpen?.(),
    next: view => {
      // Without a cursor the feed begins with the present state, which is not a change.
      if (cursor !== undefined) views.push(view as ActorView)
      cursor = view?.seq ?? 0
      changed.notify()
    },
    ended: () => {
      closeFeed = undefined
      changed.notify()
    },
    lost: error => {
      failure = { error }
      changed.notify()
    },
  }
  const removeAbortListener = signal && onAbort(signal, changed.notify)
  try {
    while (signal?.aborted !== true) {
      if (views.length > 0) yield views.shift()!
      else if (failure !== undefined) throw failure.error
      else if (closeFeed !== undefined) await changed.wait()
      else
        closeFeed = readFeed(cursor === undefined ? { address } : { address, after: cursor }, open, listener)
    }
  } finally {
    removeAbortListener?.()
    closeFeed?.()
  }
}
