/** What the fraud check and the readers of amounts know of currencies: their worth, and their smallest units. */

/**
 * How many units of a currency are worth about a euro, by HM Revenue & Customs' monthly exchange rates for September
 * 2026. The bundled model takes logarithms of amounts, so the rates are rounded by up to 30 %, and a currency that is
 * within a factor of two of the euro counts as the euro.
 */
const currenciesByScale: readonly (readonly [scale: number, codes: string])[] = [
  [0.4, 'BHD KWD OMR'],
  [1, 'AUD AZN BAM BMD BND BSD CAD CHF EUR GBP JOD KYD NZD PAB SGD USD'],
  [2.5, 'AWG BBD BZD FJD GEL TOP WST XCD'],
  [4, 'AED BYN ILS MYR PEN PLN QAR SAR TMT TND'],
  [6, 'BRL DKK LYD PGK RON'],
  [10, 'CNY GTQ HKD MAD MOP NOK SBD SEK SVC TTD'],
  [16, 'BOB BWP ERN GHS LSL MDL MVR MXN SCR SZL ZAR'],
  [25, 'CUP CZK HNL SLE ZMW ZWG'],
  [40, 'MRU NIO SRD THB TWD UYU'],
  [60, 'DOP EGP MKD MUR MZN PHP TRY UAH'],
  [100, 'ALL BTN CVE GMD INR KGS RSD RUB XPF'],
  [160, 'BDT DZD ETB HTG ISK JMD JPY KES NPR VUV'],
  [250, 'DJF GYD LRD YER'],
  [400, 'AMD HUF LKR PKR'],
  [600, 'CRC KMF KZT SDG SOS XAF XOF'],
  [1_000, 'AOA CLP VES'],
  [1_600, 'ARS IQD KRW NGN RWF'],
  [2_500, 'CDF MMK MWK TZS'],
  [4_000, 'BIF COP KHR MNT UGX'],
  [6_000, 'MGA PYG'],
  [10_000, 'GNF'],
  [16_000, 'UZS'],
  [20_000, 'IDR'],
  [25_000, 'LAK VND'],
  [100_000, 'LBP'],
]

const scales = new Map(
  currenciesByScale.flatMap(([scale, codes]) => codes.split(' ').map(code => [code, scale] as const)),
)

/** A purchase may name any text as its currency, so the number of warnings needs a limit. */
const unknownCurrenciesMax = 20

/**
 * Returns how many units of the currency are worth about a euro. Returns undefined if its amounts count as euros: the
 * currency is missing, unknown, or worth about as much.
 * @param currency in upper case
 */
export function scaleOf(currency: string | undefined): number | undefined {
  const scale = scales.get(currency ?? '')
  return scale === 1 ? undefined : scale
}

/** Converts an amount by the scales of two currencies. If either currency is not named, the amount stays as it is. */
export function convertAmount(amount: number, from: string | undefined, to: string | undefined): number {
  if (from === undefined || to === undefined || scaleOf(from) === scaleOf(to)) return amount
  // The rounding removes the errors of binary fractions.
  return Number(((amount * (scaleOf(to) ?? 1)) / (scaleOf(from) ?? 1)).toPrecision(12))
}

/**
 * Returns a function like `scaleOf` that also warns once of each currency that the table lacks.
 * @param advice what the reader of the warning can do
 */
export function createScaleFinder(advice: string): typeof scaleOf {
  const unknown = new Set<string>()
  return currency => {
    if (currency === undefined || scales.has(currency)) return scaleOf(currency)
    if (unknown.has(currency) || unknown.size === unknownCurrenciesMax) return undefined
    unknown.add(currency)
    const name = JSON.stringify(currency.slice(0, 20))
    console.warn(
      `The bundled fraud model does not know the currency ${name}, and scores it as euros. ${advice}`,
    )
    return undefined
  }
}

// These lists are those of https://docs.stripe.com/currencies. The decimals of `Intl` differ for HUF, ISK and others.
const zeroDecimal = /^(bif|clp|djf|gnf|jpy|kmf|krw|mga|pyg|rwf|vnd|vuv|xaf|xof|xpf)$/i
const threeDecimal = /^(bhd|jod|kwd|omr|tnd)$/i
/** Stripe writes these with two decimals, which must be 00. */
const wholeOnly = /^(isk|ugx)$/i

/** The number by which Stripe's API multiplies an amount, such as 100 for euros and 1 for yen. */
export function minorUnitsOf(currency: string): number {
  if (zeroDecimal.test(currency)) return 1
  return threeDecimal.test(currency) ? 1_000 : 100
}

export const hasFractions = (currency: string): boolean =>
  !zeroDecimal.test(currency) && !wholeOnly.test(currency)

/** Stripe does not take these two dinars, so its list of currencies with three decimals lacks them. */
const otherThreeDecimal = /^(iqd|lyd)$/i

/** The number of decimals with which people write an amount, such as 2 for euros, 0 for yen and 3 for dinars. */
export function decimalsOf(currency: string): number {
  if (otherThreeDecimal.test(currency)) return 3
  return hasFractions(currency) ? Math.log10(minorUnitsOf(currency)) : 0
}
