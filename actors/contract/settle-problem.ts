/**
 * Settles or closes all calls of a problem one by one, for the command line and the console. Each is checked and
 * audited by itself.
 */

import type { CallName } from '../model/settlement.js'
import type { Api } from './contract.js'
import { positionOf } from './filled-page.js'

/** The actors in one page. The number is small, because each actor may come with thousands of calls. */
const PAGE_MEMBERS = 32
const REFUSALS_MAX = 10

/** An actor, with those of its calls that have the problem. */
export interface Called {
  readonly address: string
  readonly calls?: readonly CallName[]
}

export interface SettleSummary {
  settled: number
  left: number
  /** The messages of the first refusals, which say why those calls were left unsettled. */
  readonly refusals: string[]
}

/**
 * Yields the actors of a problem with their calls, a page at a time. Each actor is visited once, so the next call of a
 * loop is left alone, even if it fails in the same way.
 */
export async function* pagesOfCalls(
  id: string,
  members: Api['problemMembers'],
): AsyncGenerator<readonly Called[]> {
  for (let after: string | undefined; ;) {
    const page = await members({ id, after, limit: PAGE_MEMBERS, withCalls: true })
    if (page.length === 0) return
    yield page
    after = positionOf(page.at(-1)!)
  }
}

/** Settles each call, and counts those that are refused. @throws the first error that is not the refusal of one call */
export async function settleAll(
  pages: AsyncIterable<readonly Called[]> | Iterable<readonly Called[]>,
  settle: (call: CallName & { readonly address: string }) => Promise<unknown>,
): Promise<SettleSummary> {
  const summary: SettleSummary = { settled: 0, left: 0, refusals: [] }
  const settleMember = async ({ address, calls = [] }: Called): Promise<void> => {
    for (const call of calls)
      try {
        await settle({ ...call, address })
        summary.settled++
      } catch (error) {
        const { code, message } = Object(error)
        if (code !== 'NotHandled' && code !== 'NotFound') throw error
        if (summary.left++ < REFUSALS_MAX) summary.refusals.push(message)
      }
  }
  for await (const page of pages) await Promise.all(page.map(settleMember))
  return summary
}
