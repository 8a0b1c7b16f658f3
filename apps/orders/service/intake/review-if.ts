/** Reads the setting REVIEW_IF, for the service and for the training. */
import { z } from 'zod'
import type { Condition } from '../../actors/common/purchase.ts'
import { formatCondition } from '../../actors/fraud/conditions.ts'
import { shopPrefix } from '../../actors/fraud/curves.ts'
import { purchasesMax, type SignalFeatures } from '../../actors/fraud/risk-features.ts'
import { customersMax } from '../../actors/fraud/signal-features.ts'
import { folded } from './fields.ts'
import { normalizeRiskValue } from './risk-inputs.ts'
import { signalName } from './signals.ts'

/** The numbers that an input can have. */
interface Range {
  readonly min: number
  readonly max?: number
  readonly isWhole?: boolean
}

interface KnownInput {
  /** The name as a model gets it. */
  readonly name: string
  /** Absent for a risk input, which can be any number or text. */
  readonly range?: Range
}

const flag: Range = { min: 0, max: 1, isWhole: true }
const otherOrders: Range = { min: 0, max: purchasesMax, isWhole: true }

/** The inputs that `inputsOf` computes for every order. */
const orderInputs: Readonly<Record<string, Range>> = {
  amount: { min: 0 },
  timesUsual: { min: 0 },
  timesUsualDay: { min: 0 },
  instrumentCount: { min: 0, isWhole: true },
  sellerCount: { min: 1, isWhole: true },
  night: flag,
  hastyNewcomer: flag,
  ordersHour: otherOrders,
  ordersDay: otherOrders,
  ordersMonth: otherOrders,
  amountDay: { min: 0 },
  chargebacksMonth: { min: 0 },
}

/** The inputs of each signal. Its counts of orders and customers include the present order, so they begin at 1. */
const signalInputs: Readonly<Record<keyof SignalFeatures, Range>> = {
  ordersHour: { min: 1 },
  ordersDay: { min: 1 },
  ordersMonth: { min: 1 },
  customersDay: { min: 1, max: customersMax },
  customersMonth: { min: 1, max: customersMax },
  chargebacksMonth: { min: 0 },
  fraudShareDay: { min: 0 },
  fraudShareWeek: { min: 0 },
  fraudShareMonth: { min: 0 },
}

class BadCondition extends Error {}

/** A list such as `shop:risk=high,ip.customersDay>=8`. A condition that is given twice counts once. */
export const reviewConditions = z.string().transform((list, context): Condition[] => {
  const conditions = new Map<string, Condition>()
  for (const text of list.split(/[,\n]/).map(one => one.trim())) {
    if (text === '') continue
    try {
      const condition = parseCondition(text)
      conditions.set(formatCondition(condition), condition)
    } catch (error) {
      if (!(error instanceof BadCondition)) throw error
      context.addIssue(`'${text}' ${error.message}`)
    }
  }
  return [...conditions.values()]
})

/** Returns true for a condition such as `ip.customersDay>=8`. No other input has a dot in its name. */
export function isAboutSignal({ input }: Condition): boolean {
  return input.includes('.')
}

/** @throws BadCondition if the condition is malformed, or can never hold */
function parseCondition(text: string): Condition {
  const parts = /^([^<>=!]+)(>=|<=|=)([^<>=]+)$/.exec(text)
  if (!parts)
    throw new BadCondition(
      'is no condition: expected an input, then =, >= or <=, and a value, as in shop:risk=high',
    )
  const { name: input, range } = findInput(parts[1]!.trim())
  const operator = parts[2] as Condition['operator']
  const value = parseValue(parts[3]!.trim())

  if (typeof value === 'string') {
    if (operator !== '=') throw new BadCondition(`can never hold, since ${operator} compares only numbers`)
    if (range) throw new BadCondition(`can never hold, since ${input} is a number`)
    return { input, operator, value }
  }
  if (range) checkRange(input, operator, value, range)
  return { input, operator, value }
}

function parseValue(text: string): number | string {
  // The quotes would count as part of the text, which no order would then have.
  if (/^["']|["']$/.test(text)) throw new BadCondition('has a quote: write the value without quotes')
  const value = normalizeRiskValue(text)
  if (value === undefined || value === '')
    throw new BadCondition('can never hold: expected a number below 10^15, or a text of up to 100 characters')
  return value
}

/** As in the names of risk inputs, letter case, spaces, hyphens and underscores do not count. */
function findInput(given: string): KnownInput {
  if (given.toLowerCase().startsWith(shopPrefix)) {
    const { data: name } = signalName.safeParse(given.slice(shopPrefix.length))
    if (name === undefined)
      throw new BadCondition(`has an unknown input: expected up to 32 letters and digits after ${shopPrefix}`)
    return { name: shopPrefix + name }
  }

  const dot = given.lastIndexOf('.')
  if (dot === -1) {
    const input = findByName(orderInputs, given)
    if (input) return input
    throw new BadCondition(
      `has an unknown input: expected ${shopPrefix}NAME for a risk input, SIGNAL.NAME as in ip.customersDay, ` +
        `or one of ${Object.keys(orderInputs).join(', ')}`,
    )
  }

  const { data: signal } = signalName.safeParse(given.slice(0, dot))
  const input = findByName(signalInputs, given.slice(dot + 1))
  if (signal !== undefined && input) return { ...input, name: `${signal}.${input.name}` }
  throw new BadCondition(
    `has an unknown input: expected the name of a signal, a dot, and one of ${Object.keys(signalInputs).join(', ')}`,
  )
}

function findByName(inputs: Readonly<Record<string, Range>>, given: string): KnownInput | undefined {
  const name = Object.keys(inputs).find(known => folded(known) === folded(given))
  return name === undefined ? undefined : { name, range: inputs[name] }
}

function checkRange(input: string, operator: Condition['operator'], value: number, range: Range): void {
  if (operator !== '<=' && range.max !== undefined && value > range.max)
    throw new BadCondition(`can never hold, since ${input} is at most ${range.max}`)
  if (operator !== '>=' && value < range.min)
    throw new BadCondition(`can never hold, since ${input} is at least ${range.min}`)
  if (operator === '=' && range.isWhole && !Number.isInteger(value))
    throw new BadCondition(`can never hold, since ${input} is a whole number`)
}
