/** The reasons of a verdict, in words for the staff. */
import { shopPrefix } from './curves.ts'
import { purchasesMax } from './risk-features.ts'
import type { FraudVerdict, Reason } from './scoring.ts'
import { customersMax } from './signal-features.ts'
import { underpaid } from './verdict.ts'

/**
 * The texts for reasons about the purchase and its customer: the bundled model's signals, a trained model's inputs, and
 * the rules.
 */
const words = new Map(
  Object.entries({
    underpaid:
      'The payments are less than the items cost. If a coupon was used, the shop must list it as an item with a negative price',
    largeAmount: 'A person decides on every order of this amount',
    blockedCustomer: 'The staff has blocked this customer',
    allowedCustomer: 'The staff has allowed this customer',
    earlierFraud: 'This customer has had a chargeback for fraud',
    amount: 'The amount',
    dear: 'A high amount',
    unlikeBefore: 'Much more than this customer usually spends',
    timesUsual: "The amount, as a multiple of this customer's usual one",
    timesUsualDay: "This customer's amounts within a day, as a multiple of the usual one",
    spentLastDay: 'What this customer has spent within a day',
    amountDay: 'What this customer has spent on other orders within a day',
    ordersLastHour: 'Other orders of this customer within an hour',
    ordersHour: 'Other orders of this customer within an hour',
    ordersLastDay: 'Other orders of this customer within a day',
    ordersDay: 'Other orders of this customer within a day',
    ordersMonth: 'Other orders of this customer within a month',
    chargebacksMonth: 'Recent chargebacks for fraud of this customer',
    hastyNewcomer: 'A new customer who has already ordered within a day',
    instruments: 'Several means of payment',
    instrumentCount: 'Means of payment',
    sellers: 'Several sellers',
    sellerCount: 'Sellers',
    night: 'Ordered between midnight and six, UTC',
  }),
)

/** The texts for reasons about a signal, such as a card. The signal's name is appended to the text. */
const signalWords = new Map(
  Object.entries({
    blocked: 'The staff has blocked this',
    ordersHour: 'Orders in about an hour with this',
    ordersDay: 'Orders in about a day with this',
    ordersMonth: 'Orders in about a month with this',
    customersDay: 'Accounts in about a day with this',
    customersMonth: 'Accounts in about a month with this',
    chargebacksMonth: 'Recent chargebacks for fraud with this',
    fraudShareDay: 'Chargebacks for fraud per order, in about a day with this',
    fraudShareWeek: 'Chargebacks for fraud per order, in about a week with this',
    fraudShareMonth: 'Chargebacks for fraud per order, in about a month with this',
  }),
)

const signalNames = new Map([
  ['ip', 'IP address'],
  ['email', 'email address'],
  ['phone', 'phone number'],
])

export const signalInWords = (name: string): string => signalNames.get(name) ?? name

/** The inputs whose values are amounts in the order's currency. */
const amountInputs = ['amount', 'amountDay']

/**
 * For example `Accounts in about a month with this card: 10`. A name that only a shop's own model knows stays as it is.
 * @param formatAmount writes an amount in the order's currency
 */
export function reasonInWords(reason: Reason, formatAmount: (amount: number) => string = String): string {
  const text = inputInWords(reason, formatAmount)
  if (reason.condition === undefined) return text
  const condition = amountInputs.includes(reason.signal)
    ? reason.condition.replace(
        /([<>]?=)(.+)/,
        (_, operator, limit) => ` ${operator} ${formatAmount(Number(limit))}`,
      )
    : reason.condition
  return `${text} (the shop's rule ${condition})`
}

function inputInWords({ signal, value, category }: Reason, formatAmount: (amount: number) => string): string {
  // A reason about a signal has a name such as `card.ordersDay`. Any other reason leaves both parts empty.
  const [, name = '', feature = ''] = /^(\w+)\.(\w+)$/.exec(signal) ?? []
  const ofSignal = signalWords.get(feature)
  const text = ofSignal
    ? `${ofSignal} ${signalInWords(name)}`
    : (words.get(signal) ?? signal.replace(shopPrefix, "The shop's input "))
  if (category !== undefined) return category === '' ? `${text} is missing` : `${text}: ${category}`
  if (value === undefined) return text
  // These two inputs are 0 or 1, for no and yes.
  if (signal === 'night' || signal === 'hastyNewcomer') return value === 0 ? `${text}: no` : text
  if (amountInputs.includes(signal)) return `${text}: ${formatAmount(value)}`
  // The counts of a signal fade, and so have decimals. From 1 on, they are shown as whole numbers.
  const shown = Number(value.toFixed(ofSignal && value >= 1 ? 0 : 2))
  return shown === highestCountOf(signal) ? `${text}: ${shown} or more` : `${text}: ${shown}`
}

/** A profile remembers only so many customers or purchases, so its count stops there. */
function highestCountOf(signal: string): number | undefined {
  if (/^\w+\.customers(Day|Month)$/.test(signal)) return customersMax
  return /^orders(Hour|Day|Month)$/.test(signal) ? purchasesMax : undefined
}

/**
 * Returns the explanation for an order that was rejected as underpaid, and otherwise undefined. The text is not in the
 * verdict, because stored verdicts must replay unchanged.
 */
export function explainUnderpayment(verdict: FraudVerdict | undefined): string | undefined {
  const isByRule = verdict?.model === underpaid.model && verdict.reasons[0]?.signal === 'underpaid'
  return isByRule ? words.get('underpaid') : undefined
}
