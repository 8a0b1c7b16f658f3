/** Remembers what `npm run import` has loaded, so that the next import can check its file. */
import { defineStore } from 'perdure'

/** A period that includes both its ends, which are in milliseconds since 1970. */
export interface Period {
  readonly since: number
  readonly until: number
}

export interface ImportedFile extends Period {
  readonly hasChargebacks: boolean
}

export interface ImportRecord {
  /** The file of the latest import, even if that was interrupted. */
  readonly file?: ImportedFile
  /** Whether any import has come to its end. */
  readonly hasCompleted?: boolean
  /** The period whose customers have all been imported. */
  readonly covered?: Period
}

/** The key of the `feed` actor whose `since` is the time of the earliest order that was erased. */
export const erasedOrdersFeed = 'erased-orders'

/** A service has one such actor, from its first import on. */
export const historyImport = defineStore({
  type: 'history-import',
  version: '1',
  create: () => undefined,
  store: {
    context: {} as ImportRecord,
    on: {
      BEGIN: (record: ImportRecord, { file }: { file: ImportedFile }): ImportRecord => ({ ...record, file }),
      COMPLETE: (record: ImportRecord, { covered }: { covered?: Period }): ImportRecord => ({
        ...record,
        hasCompleted: true,
        ...(covered && { covered: joinPeriods(covered, record.covered) }),
      }),
    },
  },
})

function joinPeriods(one: Period, other: Period = one): Period {
  return { since: Math.min(one.since, other.since), until: Math.max(one.until, other.until) }
}
