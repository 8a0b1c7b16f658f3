/**
 * Ann bids in an auction, and Bob bids under Ann's name. After a crash, Bob repeats his request. His bid must count
 * once, and as his own. A page follows the auction with `until: 'done'`, and its stream must end after the last event.
 */
import { isDeepStrictEqual } from 'node:util'
import { createClient } from '#runtime/addons/web/client.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { type Announcement, type auctionWorkflow, BIDDER_HEADER } from './actors/auction.ts'
import type { Draw, Row } from './rows.ts'
import type { Scene } from './scene.ts'

const ANNS_CENTS = 100
const BOBS_CENTS = 200
const ANNOUNCEMENTS: readonly Announcement[] = [
  { type: 'bid', by: 'ann', cents: ANNS_CENTS },
  { type: 'bid', by: 'bob', cents: BOBS_CENTS },
  { type: 'sold' },
]

export function auctionRow(crash: Row['run']): Row {
  async function playAuction(scene: Scene, draw: Draw, signal: AbortSignal): Promise<string> {
    const { host, findings } = scene
    const key = scene.newId('auction')
    const auction = () => host.client.actor(host.definitions.auction, key)
    const [ann, bob] = [pageOf(scene, key, 'ann'), pageOf(scene, key, 'bob')]
    const bidAsAnn = () => bob.send({ type: 'BID', by: 'ann', cents: BOBS_CENTS }, { id: 'forged' })

    await host.awaited(auction().start(undefined))
    const announced = readToEnd(pageOf(scene, key), signal)
    await host.awaited(ann.send({ type: 'BID', by: 'ann', cents: ANNS_CENTS }))
    await host.awaited(bidAsAnn())
    const crashed = await crash(scene, draw)
    await host.awaited(bidAsAnn())

    const shown = await host.awaited(bob.select('ownBid', 'ann'))
    if (shown !== BOBS_CENTS)
      findings.push(`promise 1: in auction/${key}, Bob has asked for Ann's bid, and was shown ${shown}`)
    await host.awaited(auction().send({ type: 'CLOSE' }))
    const events = await host.awaited(announced)
    if (!isDeepStrictEqual(events, ANNOUNCEMENTS))
      findings.push(`promise 5: the page of auction/${key} got ${JSON.stringify(events)}`)
    return `Bob bids as Ann in auction/${key}, and a page follows the auction to its end, while ${crashed}`
  }

  const run: Row['run'] = (scene, draw) => {
    // If the row fails before the auction's end, the page would reconnect forever.
    const reading = new AbortController()
    return playAuction(scene, draw, reading.signal).finally(() => reading.abort())
  }
  // The web client waits in real time before it reconnects.
  return { weight: 1, hosts: ['directory', 'cluster'], run }
}

/** A browser's handle of the auction. Its requests go to whichever runtime or client the host has at that moment. */
function pageOf({ host }: Scene, key: string, bidder?: string) {
  const client = createClient<[ReturnType<typeof auctionWorkflow>]>({
    url: 'http://ledger.test',
    timeoutMs: TIMEOUT_MS,
    headers: bidder === undefined ? {} : { [BIDDER_HEADER]: bidder },
    fetch: (url, init) => host.client.fetch(new Request(url, init)),
  })
  return client.actor('auction', key)
}

/** Resolves with the events, followed by the error's message if the stream has failed. */
async function readToEnd(page: ReturnType<typeof pageOf>, signal: AbortSignal): Promise<unknown[]> {
  const events: unknown[] = []
  try {
    for await (const { event } of page.events({ after: '0', until: 'done', signal })) events.push(event)
  } catch (error) {
    events.push(String(error))
  }
  return events
}
