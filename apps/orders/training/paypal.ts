/** Tells the sales in PayPal's exports by their types. PayPal lists every change of the balance, and every invoice. */
import type { Row } from '../input/input-rows.ts'
import { textIn } from '../input/placeholders.ts'
import type { Columns } from './columns.ts'
import { printable } from './progress.ts'

/** The types of the rows in which a buyer pays. Older exports add `Received` to a type. */
const saleTypes = new Set([
  'direct credit card payment',
  'donation',
  'donation payment',
  'ebay auction payment',
  'ebay payment',
  'express checkout payment',
  'general payment',
  'mobile express checkout payment',
  'mobile payment',
  'payment',
  'paypal here payment',
  'preapproved payment',
  'preapproved payment bill user payment',
  'recurring payment',
  'shopping cart payment',
  'subscription payment',
  'third party auction payment',
  'virtual terminal payment',
  'web accept payment',
  'website payment',
])

/** The message about the rows that were left out names at most this many types. */
const typesListedMax = 50

const isSaleType = (type: string): boolean => saleTypes.has(type.toLowerCase().replace(/ received$/, ''))

/** The column `gross` does not tell, since Stripe's reports have it too. */
function isOfPayPal(columns: Columns): boolean {
  // `transaktionscode` is in the German exports.
  const ownColumns = ['from_email_address', 'reference_txn_id', 'balance_impact', 'transaktionscode']
  const isShortDownload = columns.has('receipt_id') && columns.has('balance')
  return isShortDownload || ownColumns.some(name => columns.has(name))
}

export class PayPalTypes {
  /** Whether the file is PayPal's, and has a row whose type is known to be a sale. */
  readonly areRecognized: boolean
  readonly #isOfPayPal: boolean
  readonly #column: string
  readonly #leftOut = new Map<string, number>()

  constructor(rows: readonly Row[], columns: Columns) {
    this.#isOfPayPal = isOfPayPal(columns)
    // PayPal's statement has the type in `description`. In Stripe's reports, that column is a free text, such as
    // "Deposit for a sofa".
    this.#column = this.#isOfPayPal && !columns.has('type') ? 'description' : 'type'
    this.areRecognized = this.#isOfPayPal && rows.some(row => isSaleType(this.of(row)))
  }

  of({ fields }: Row): string {
    return textIn(fields[this.#column]).replace(/\s+/g, ' ')
  }

  /** Whether the row's type says that it is no sale. */
  excludes(row: Row): boolean {
    return this.areRecognized && !isSaleType(this.of(row))
  }

  countLeftOut(row: Row): void {
    const type = this.of(row)
    this.#leftOut.set(type, (this.#leftOut.get(type) ?? 0) + 1)
  }

  printWarnings(): void {
    if (this.#isOfPayPal && !this.areRecognized)
      console.warn(
        "The file looks like PayPal's, but no row has a known type of sale, such as 'Website Payment'. So invoices, " +
          'transfers and other rows may count as orders. Export the file in English, or keep only its sales',
      )
    const commonestFirst = [...this.#leftOut].sort((a, b) => b[1] - a[1])
    for (const [type, count] of commonestFirst.slice(0, typesListedMax))
      console.warn(printable(`Rows left out as PayPal's type '${type.slice(0, 80)}': ${count}`))
    const others = commonestFirst.slice(typesListedMax).reduce((sum, [, count]) => sum + count, 0)
    if (others > 0) console.warn(`Rows left out as further types of PayPal: ${others}`)
  }
}
