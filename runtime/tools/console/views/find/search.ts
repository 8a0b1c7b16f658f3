/** Turns the link of the view Find, with the text of its box, into the filter of a list. */
import type { Input } from '#actors/contract/contract.ts'
import type { AttributeValue, Where } from '#actors/model/attributes.ts'
import type { ActorStatus } from '#actors/model/logic.ts'
import { withCondition } from '#runtime/core/util/conditions.ts'

/** The view's controls choose one state, tag and status at most. */
export interface Filter extends Omit<Input<'count'>, 'upTo'> {
  readonly state?: string | undefined
  readonly tag?: string | undefined
  readonly status?: ActorStatus | undefined
}

export interface Search {
  readonly filter: Filter
  /** What is wrong with the text. That part is not in the filter. */
  readonly problem?: string | undefined
}

const HOUR_MS = 3_600_000

export const AGES: ReadonlyMap<string, { readonly text: string; readonly filter: Filter }> = new Map([
  ['15m', { text: 'Last 15 minutes', filter: { newerThanMs: HOUR_MS / 4 } }],
  ['1h', { text: 'Last hour', filter: { newerThanMs: HOUR_MS } }],
  ['1d', { text: 'Last 24 hours', filter: { newerThanMs: 24 * HOUR_MS } }],
  ['7d', { text: 'Last 7 days', filter: { newerThanMs: 168 * HOUR_MS } }],
  ['over-1h', { text: 'Older than an hour', filter: { olderThanMs: HOUR_MS } }],
  ['over-1d', { text: 'Older than a day', filter: { olderThanMs: 24 * HOUR_MS } }],
  ['over-7d', { text: 'Older than 7 days', filter: { olderThanMs: 168 * HOUR_MS } }],
  ['idle-1h', { text: 'Unchanged for an hour', filter: { idleMs: HOUR_MS } }],
  ['idle-1d', { text: 'Unchanged for a day', filter: { idleMs: 24 * HOUR_MS } }],
])

/**
 * Matches a condition such as `total > 100` or `name="Ann Lee"`, a text in double quotes, or any other word. Words are
 * separated by spaces, except within double quotes and around a sign. The closing quote may be missing, since the user
 * may still be typing.
 */
const WORD = /[^\s"<>=]+\s*(?:[<>]=?|=)\s*(?:"[^"]*"?|[^\s"]*)|"[^"]*"?|\S+/g

export interface Word {
  readonly text: string
  readonly start: number
  /** The attribute, if the word is a condition such as `total>100`. Only such a word has a `sign`. */
  readonly attribute?: string | undefined
  readonly sign?: string | undefined
  /** The value of a condition, or else the beginning of a key, without its quotes. */
  readonly value: string
}

export function wordsOf(text: string): Word[] {
  return [...text.matchAll(WORD)].map(({ 0: word, index: start }) => {
    const [, attribute, sign, value = word] = /^([^\s"<>=]+)\s*([<>]=?|=)\s*(.*)$/s.exec(word) ?? []
    return { text: word, start, attribute, sign, value: value.replace(/^"([^"]*)"?$/, '$1') }
  })
}

/** Returns a value as it is typed into the box, in double quotes if it needs them. */
export function quoted(value: AttributeValue): string {
  return /^[^\s"<>=]+$/.test(String(value)) ? String(value) : `"${value}"`
}

/**
 * Returns the filter that the link's parameters describe.
 * @param types the known types. A word such as `order/o-1` names a type and a key if it begins with one of them.
 */
export function searchOf(parameters: URLSearchParams, types: readonly string[]): Search {
  const given = (name: string) => parameters.get(name) ?? undefined
  let type = given('type')
  let prefix: string | undefined
  let where: Where | undefined
  let problem: string | undefined
  // Each word is either a condition on an attribute or the beginning of a key, and there may be only one key.
  for (const { text, attribute, sign, value } of wordsOf(given('q') ?? '')) {
    if (attribute === undefined && prefix !== undefined)
      problem = `'${value}' is a second key. Put a key or a value with spaces in double quotes.`
    else if (attribute === undefined) {
      // In `order/o-1`, `order` is taken as the type unless another type is chosen already.
      const named = types.find(
        candidate => text.startsWith(`${candidate}/`) && (type ?? candidate) === candidate,
      )
      type ??= named
      prefix = named === undefined ? value : value.slice(named.length + 1)
    } else if (text.trimEnd().endsWith(sign!) && value === '')
      problem = `Add a value after '${text.trim()}', or put it in double quotes if it is a key.`
    else
      try {
        // A quote that is still open is closed first.
        where = withCondition(text.replace(/^([^"]*"[^"]*)$/, '$1"'), where)
      } catch (error) {
        problem = (error as Error).message
      }
  }
  const filter: Filter = {
    type,
    prefix: prefix || undefined,
    where,
    state: given('state'),
    tag: given('tag'),
    status: given('status') as Filter['status'],
    version: given('version'),
    retrying: given('retrying') === 'true' || undefined,
    quarantined: given('quarantined') === 'true' || undefined,
    ...AGES.get(given('age') ?? '')?.filter,
  }
  return { filter, problem }
}
