/** An auction that several bidders share, and the `authorize` hook that tells the auction who is bidding. */

import { z } from 'zod'
import { defineWorkflow, type RuntimeOptions } from '#runtime/index.ts'

/** The request header that stands for a bidder's login. */
export const BIDDER_HEADER = 'x-bidder'

export type Announcement = { type: 'bid'; by: string; cents: number } | { type: 'sold' }

export function auctionWorkflow() {
  return defineWorkflow({
    type: 'auction',
    version: '1',
    events: { BID: z.object({ by: z.string(), cents: z.int() }), CLOSE: z.object({}) },
    types: { emitted: {} as Announcement },
    context: { bids: {} as Record<string, number> },
    selectors: { ownBid: ({ context }, _now, bidder: string) => context.bids[bidder] },
    *run({ receive, emit, context }) {
      for (;;) {
        const event = yield* receive(['BID', 'CLOSE'])
        if (event.type === 'CLOSE') return emit({ type: 'sold' })
        context.bids[event.by] = event.cents
        emit({ type: 'bid', by: event.by, cents: event.cents })
      }
    },
  })
}

/** A bidder gets a grant, and one without a name is a stranger. The ledger's other requests are all allowed. */
export const authorize: RuntimeOptions['authorize'] = request => {
  const bidder = (request as Request).headers.get(BIDDER_HEADER)
  if (bidder === null) return 'ledger'
  if (bidder === '') return undefined
  return { caller: bidder, events: ['BID'], fields: { by: bidder }, selectors: ['ownBid'], argument: bidder }
}
