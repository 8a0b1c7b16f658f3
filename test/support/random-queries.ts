/** Compares random queries, pages and groups with a plain filter over all claims, while some of them change. */
import assert from 'node:assert/strict'
import type { Client, GroupBy, Query } from '#runtime/index.ts'
import { type Claim, claim } from './claims.ts'

type ClaimQuery = Query<Claim>
type Value = string | number | boolean

/** A claim as its own snapshot shows it. */
interface Known {
  readonly key: string
  readonly context: Claim
  readonly states: string[]
  readonly tags: string[]
  readonly status: string
  readonly startedAt: number
  readonly enteredAt: number
}

const STATES = ['review', 'review.first', 'review.second', 'escalated', 'paid']
const PEOPLE = ['ann', 'bob', 'cy', 'dee']
const SCORES = [false, true, 0, 1, 2, -1, 0.5, '1', 'true']
const GROUPS: GroupBy<Claim>[] = [
  'state',
  'status',
  'version',
  'attributes.reviewers',
  'attributes.score',
  'attributes.amount',
]
const ORDERS: ClaimQuery[] = [
  {},
  ...(['newest', 'oldest', 'longest'] as const).map(order => ({ order })),
  ...(['amount', '-amount', 'score', '-score', 'customer'] as const).map(orderBy => ({ orderBy })),
]

export class RandomQueries {
  readonly #known = new Map<string, Known>()
  readonly #seed: number
  #state: number
  #started = 0
  /** May be replaced while a list is being read, as after a restart. */
  client: Client

  constructor(client: Client, seed: number) {
    this.client = client
    this.#seed = seed
    this.#state = seed
  }

  #below(count: number): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((this.#state / 2 ** 32) * count)
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#below(items.length)]!
  }

  #some<Item>(items: readonly Item[], count = 1 + this.#below(3)): Item[] {
    return Array.from({ length: count }, () => this.#pick(items))
  }

  #claim(): Claim {
    return {
      customer: this.#below(4) === 0 ? `c-${this.#below(30)}` : 'common',
      reviewers: this.#some(PEOPLE, this.#below(4)),
      ...(this.#below(9) > 0 && { amount: this.#below(3) === 0 ? this.#below(50) : 7 }),
      ...(this.#below(9) > 0 && { score: this.#pick(SCORES) }),
    }
  }

  #query(): ClaimQuery {
    const conditions: ClaimQuery[] = [
      { state: this.#pick(STATES) },
      { state: this.#some(STATES) },
      { tag: this.#some(['open', 'late']) },
      { status: this.#some(['active', 'done', 'stopped'] as const) },
      { prefix: `${this.#below(10)}` },
      { where: { reviewers: this.#pick(PEOPLE) } },
      { where: { reviewers: { in: this.#some(PEOPLE) }, amount: { gte: this.#below(20) } } },
      { where: { customer: `c-${this.#below(30)}` } },
      { where: { score: this.#pick(SCORES) } },
      { where: { score: { gte: this.#pick(SCORES) } } },
    ]
    return Object.assign({}, ...this.#some(conditions, this.#below(3)))
  }

  /** Starts and changes claims, and returns their keys. */
  async change(starts: number, changes: number): Promise<string[]> {
    const fresh = Array.from({ length: starts }, () => `${this.#below(1_000)}-${this.#started++}`)
    await Promise.all(fresh.map(key => this.client.actor(claim, key).start(this.#claim())))
    await Promise.all(fresh.map(key => this.#read(key)))
    const active = [...this.#known.values()].filter(({ status }) => status === 'active')
    const changed = [...new Set(this.#some(active, changes).map(({ key }) => key))]
    await Promise.all(changed.map(key => this.#changeOne(key)))
    return [...fresh, ...changed]
  }

  async #changeOne(key: string): Promise<void> {
    const handle = this.client.actor(claim, key)
    const events = [
      { type: 'NEXT' },
      { type: 'NEXT' },
      { type: 'PAY' },
      { type: 'EDIT', to: this.#claim() },
    ] as const
    await (this.#below(12) === 0 ? handle.terminate('by the test') : handle.send(this.#pick(events)))
    await this.#read(key)
  }

  async #read(key: string): Promise<void> {
    const handle = this.client.actor(claim, key)
    const { context, value, tags, status, seq } = (await handle.getSnapshot())!
    const { at } = (await Array.fromAsync(handle.history({ afterSeq: seq - 1 })))[0]!
    const states = typeof value === 'string' ? [value] : ['review', `review.${value.review}`]
    const before = this.#known.get(key)
    const enteredAt = before?.states.join() === states.join() ? before.enteredAt : at
    this.#known.set(key, {
      key,
      context,
      states,
      tags: [...tags],
      status,
      startedAt: before?.startedAt ?? at,
      enteredAt,
    })
  }

  /** Checks one random query. `between` runs after its first page, and returns the keys that it has changed. */
  async check(between: () => Promise<string[]> = () => this.change(1, 3)): Promise<void> {
    const filter = this.#query()
    const query = { ...filter, ...this.#pick(ORDERS) }
    const about = `seed ${this.#seed}: ${JSON.stringify(query)}`
    const matching = [...this.#known.values()].filter(one => matches(filter, one))
    assert.equal(await this.client.count(claim, filter), matching.length, about)
    const groupBy = this.#pick(GROUPS)
    assert.deepEqual(
      await this.client.count(claim, { ...filter, groupBy }),
      groupsOf(matching, groupBy),
      `${about} by ${groupBy}`,
    )
    const expected = sorted(matching, query)
    assert.deepEqual(await Array.fromAsync(this.client.list(claim, query), row => row.key), expected, about)

    const limit = 1 + this.#below(5) + Math.ceil(expected.length / 6)
    const [paged, changed]: [string[], string[]] = [[], []]
    let cursor: string | undefined
    do {
      const page = await this.client.page(claim, { ...query, limit, cursor })
      assert.ok(page.cursor === undefined || page.rows.length === limit, about)
      paged.push(...page.rows.map(row => row.key))
      changed.push(...(await (cursor === undefined ? between() : this.change(0, 2))))
      cursor = page.cursor
    } while (cursor !== undefined)
    const isUnchanged = (key: string) => !changed.includes(key)
    assert.deepEqual(paged.filter(isUnchanged), expected.filter(isUnchanged), about)
  }
}

function valuesIn({ context }: Known, name: string): Value[] {
  return [context[name as keyof Claim] ?? []].flat()
}

function matches({ state, tag, status, prefix = '', where = {} }: ClaimQuery, one: Known): boolean {
  const hasAny = (wanted: unknown, own: unknown[]) =>
    wanted === undefined || [wanted].flat().some(name => own.includes(name))
  const meets = (value: Value, condition: Value | { in?: readonly Value[]; gte?: Value }) => {
    if (typeof condition !== 'object') return value === condition
    return condition.in?.includes(value) ?? (typeof value === typeof condition.gte && value >= condition.gte!)
  }
  return (
    hasAny(state, one.states) &&
    hasAny(tag, one.tags) &&
    hasAny(status, [one.status]) &&
    one.key.startsWith(prefix) &&
    Object.entries(where).every(([name, condition]) =>
      valuesIn(one, name).some(value => meets(value, condition)),
    )
  )
}

/** The documented order: false, numbers, true, strings. */
function compare(a: Value, b: Value): number {
  const rank = (value: Value) =>
    ['false', 'number', 'true', 'string'].indexOf(typeof value === 'boolean' ? `${value}` : typeof value)
  return rank(a) - rank(b) || Number(a > b) - Number(a < b)
}

function sorted(claims: Known[], { order, orderBy }: ClaimQuery): string[] {
  const keyed = claims.flatMap(one => {
    const time = order === 'longest' ? one.enteredAt : one.startedAt
    const [value] = orderBy ? valuesIn(one, orderBy.replace('-', '')) : [order ? time : 0]
    return value === undefined ? [] : { key: one.key, value }
  })
  const sign = orderBy?.startsWith('-') ? -1 : 1
  const keys = keyed
    .sort((a, b) => sign * compare(a.value, b.value) || compare(a.key, b.key))
    .map(({ key }) => key)
  return order === 'newest' ? keys.reverse() : keys
}

function groupsOf(claims: Known[], groupBy: string): object[] {
  const values = claims.flatMap(one => {
    const fields: Record<string, Value[]> = { state: one.states, status: [one.status], version: ['1'] }
    return [...new Set(fields[groupBy] ?? valuesIn(one, groupBy.replace('attributes.', '')))]
  })
  const groups = Array.from(
    Map.groupBy(values, value => value),
    ([value, { length }]) => ({ value, count: length }),
  )
  return groups.sort((a, b) => compare(a.value, b.value))
}
