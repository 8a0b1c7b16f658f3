/** Conditions on attributes as people type them, on the command line and in the console: `customer=ann`, `total>100`. */
import type { AttributeValue, Comparison, Where } from '#actors/model/attributes.ts'

const COMPARISONS = { '>': 'gt', '>=': 'gte', '<': 'lt', '<=': 'lte' } as const

/** Adds a condition such as `customer=ann` or `total>100`. Several conditions for one attribute must all be met. @throws SyntaxError */
export function withCondition(text: string, before: Where = {}): Where {
  const [, name, sign, value] = /^([^<>=]+)(>=|<=|=|<|>)(.*)$/s.exec(text) ?? []
  if (name === undefined || sign === undefined || value === undefined)
    throw new SyntaxError('expected a condition on an attribute, such as customer=ann or total>100.')
  const attribute = name.trim()
  const comparison: Comparison =
    sign === '=' ? { in: valuesOf(value.trim()) } : { [COMPARISONS[sign as '>']]: valuesOf(value.trim())[0]! }
  const found = before[attribute] as Comparison | undefined
  const twice = Object.keys(comparison).find(part => found !== undefined && part in found)
  if (twice !== undefined) throw new SyntaxError(`'${attribute}' is compared by '${sign}' twice.`)
  return { ...before, [attribute]: { ...found, ...comparison } }
}

/** Possible values of an argument, the most likely first: `100` is a number or a string. In double quotes it is a string. */
function valuesOf(text: string): [AttributeValue, ...AttributeValue[]] {
  const quoted = /^"(.*)"$/s.exec(text)
  if (quoted !== null) return [quoted[1]!]
  if (text === 'true' || text === 'false') return [text === 'true', text]
  const number = Number(text)
  return text !== '' && Number.isFinite(number) ? [number, text] : [text]
}
