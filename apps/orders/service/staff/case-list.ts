/** Reads one page of the list of open cases, in the view that the reviewer has chosen. */
import type { Client } from 'perdure'
import { type CaseKind, caseKinds } from '../../actors/common/cases.ts'
import { readCaseQueue, sinceOf } from './case-queue.ts'
import { type OpenCase, type OrderFile, readOrderFile } from './open-cases.ts'
import { cursorAfter, type OrderBy, readCursor } from './paging.ts'

const pageSize = 100

const sortings = ['oldest', 'newest', 'largest'] as const

export type Sorting = (typeof sortings)[number]

export interface CaseView {
  /** Undefined shows all kinds. */
  readonly kind?: CaseKind | undefined
  readonly sort: Sorting
  /** The cursor of the page. The first page has none. */
  readonly after?: string | undefined
}

export interface CaseList {
  readonly view: CaseView
  readonly counts: ReadonlyMap<CaseKind, number>
  readonly cases: readonly { readonly open: OpenCase; readonly file: OrderFile }[]
  /** The cursor of the next page; undefined on the last page. */
  readonly next: string | undefined
}

/** Only reviews are sorted by their amount. Other cases may have no amount, and the query would leave them out. */
export function canSort(kind: CaseKind | undefined, sort: Sorting): boolean {
  return sort !== 'largest' || kind === 'review'
}

export function readCaseView(query: Record<string, string | undefined>): CaseView {
  const kind = (Object.keys(caseKinds) as CaseKind[]).find(one => one === query.kind)
  const sort = sortings.find(one => one === query.sort && canSort(kind, one))
  return { kind, sort: sort ?? 'oldest', after: readCursor(query.after) }
}

export function caseListPath({ kind, sort, after }: CaseView): string {
  const query = new URLSearchParams({
    ...(kind && { kind }),
    ...(sort !== 'oldest' && { sort }),
    ...(after && { after }),
  })
  return query.size > 0 ? `/reviews?${query}` : '/reviews'
}

function orderByOf({ kind, sort }: CaseView): OrderBy {
  if (sort === 'largest') return '-reviewEuros'
  return sort === 'newest' ? `-${sinceOf(kind)}` : sinceOf(kind)
}

export async function readCaseList(client: Client, view: CaseView): Promise<CaseList> {
  const { counts, find } = await readCaseQueue(client)
  const orderBy = orderByOf(view)
  // The extra row tells whether there is a next page.
  const found = await find(pageSize + 1, { kind: view.kind, orderBy, after: view.after })
  const rows = found.slice(0, pageSize)
  const cases = await Promise.all(
    rows.map(async ({ id, key }) => {
      const file = await readOrderFile(client, key)
      // An order and its after-sale actor each have a row, which may be on another page.
      const ofRow = file.cases.filter(({ heldBy }) => id.startsWith(`${heldBy}/`))
      return ofRow.filter(({ kind }) => kind === (view.kind ?? kind)).map(open => ({ open, file }))
    }),
  )
  const next = found.length > pageSize ? cursorAfter(rows.at(-1)!, orderBy) : undefined
  return { view, counts, cases: cases.flat(), next }
}
