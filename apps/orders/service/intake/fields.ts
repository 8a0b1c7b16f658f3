/** The kinds of field in the shop's messages, in the forms in which shops write them. */
import { ref } from 'perdure'
import { z } from 'zod'
import { roundToCents } from '../../actors/common/money.ts'

/** Normalizes the name of a field, so that `order_id`, `Order ID` and `orderId` are the same. */
export const folded = (text: string): string => text.toLowerCase().replace(/[\s._-]/g, '')

/** A field that is null or an empty text counts as missing. */
export const givenFields = (object: object): [string, unknown][] =>
  Object.entries(object).filter(([, value]) => value !== null && value !== '')

const quoteIt = 'expected a text, or a whole number below 2^53: put any other number in quotes'
export const shortText = z.union([z.string(), z.int().transform(String)], quoteIt).pipe(
  z
    .string()
    .trim()
    .min(1)
    .max(200)
    .regex(/^[^\p{Cc}\p{Cs}]*$/u, 'expected no control characters'),
)

/** Orders and customers are the keys of actors. */
export const key = shortText.refine(isKey, 'expected 1 to 256 characters after percent-encoding')

export function isKey(text: string): boolean {
  try {
    return Boolean(ref('order', text))
  } catch {
    return false
  }
}

/** A decimal number as a text. The lookahead refuses one like "1.000", which is a thousand in much of the world. */
const quotedNumber = /^\s*(?!-?[1-9]\d{0,2}\.\d{3}\s*$)-?\d+(\.\d+)?\s*$/

/** Also takes the number in quotes. */
export const numeric = (schema: z.ZodNumber) =>
  z.preprocess(
    given => (typeof given === 'string' && quotedNumber.test(given) ? Number(given) : given),
    schema,
  )

/** Sums such as 0.1 + 0.2 are a little off, but by far less than a fourth decimal. */
const isInCents = (amount: number): boolean => Math.abs(amount - roundToCents(amount)) < 0.00005
const amount = z
  .number('expected a number such as 1299.50, without a currency or a separator of thousands')
  .max(1e9)
  .refine(isInCents, 'expected at most two decimals')
export const money = numeric(amount.min(0, 'expected an amount without a minus sign')).transform(roundToCents)
export const signedMoney = numeric(amount.min(-1e9)).transform(roundToCents)

/** The setting CURRENCY, which the training reads too. */
export const currencyCodes = z
  .string()
  .regex(/^[a-z]{3}(\s*,\s*[a-z]{3})*$/i, {
    error: 'expected a code such as EUR, or a list such as EUR,USD',
    abort: true,
  })
  .transform(list => [...new Set(list.toUpperCase().split(/\s*,\s*/))])

/** The setting AMOUNT_SCALE, which the training reads too. */
export const amountScale = numeric(
  z
    .number(
      'expected the units that are worth about a euro, such as 160 for yen, without a separator of thousands',
    )
    .positive(),
)

const timeParts =
  /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d)(:\d\d(?:\.\d+)?)? ?(?:Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?)?)?$/i

/** Completes the times that databases and exports write, such as `2026-03-01 10:00+02`. */
function inIso8601(given: string): string {
  const [, date, clock = '00:00', seconds = ':00', zoneHours, zoneMinutes = '00'] =
    timeParts.exec(given.trim()) ?? []
  return date ? `${date}T${clock}${seconds}${zoneHours ? `${zoneHours}:${zoneMinutes}` : 'Z'}` : given
}

const isoTime = z
  .string()
  .transform(inIso8601)
  .pipe(z.iso.datetime({ offset: true }))
  .transform(Date.parse)
/** A time in seconds or milliseconds since 1970. Any number below 1e11 is in seconds, since 1e11 ms is only 1973. */
const epochTime = numeric(z.number().min(1e9).max(1e13)).transform(given =>
  Math.round(given < 1e11 ? given * 1000 : given),
)
export const time = z.union(
  [isoTime, epochTime],
  'expected a time in ISO 8601, or in seconds or milliseconds since 1970',
)

/** An item or a payment. */
export interface Line<Fields> {
  readonly fields: Fields
  /**
   * What goes into the purchase's digest. If the line is valid without the fields that it has under other names, such
   * as `unit_price`, those are left out. Stored digests were computed without them, and a repeat must have the digest
   * of its original.
   */
  readonly digested: Fields
}

/**
 * Returns the schema of an item or a payment that also accepts other names for its fields. If the line is invalid with
 * those fields but valid without them, they are ignored.
 * @param names the schema's fields, each with its other names in folded form
 */
export function line<Fields>(schema: z.ZodType<Fields>, names: Readonly<Record<string, readonly string[]>>) {
  const usualNames = new Map(
    Object.entries(names).flatMap(([usual, others]) => [usual, ...others].map(other => [other, usual])),
  )
  return z.looseObject({}).transform((given, context): Line<Fields> => {
    // The line is parsed twice: `plain` has only the fields under their exact names, and `whole` also has those under
    // other names. For `{ sku, unit_price }`, `renamed` adds `price`. A field under its exact name always wins.
    const exact = Object.fromEntries(givenFields(given))
    const renamed = Object.entries(exact).flatMap(([name, value]) => {
      const usual = usualNames.get(folded(name))
      return usual === undefined || usual in exact ? [] : [[usual, value]]
    })
    const plain = schema.safeParse(exact)
    const whole =
      renamed.length === 0 ? plain : schema.safeParse({ ...exact, ...Object.fromEntries(renamed) })
    if (whole.success) return { fields: whole.data, digested: plain.data ?? whole.data }
    if (plain.success) return { fields: plain.data, digested: plain.data }
    for (const { path, message } of whole.error.issues) context.addIssue({ code: 'custom', path, message })
    return z.NEVER
  })
}
