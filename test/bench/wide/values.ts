/** The rows for a context with many values of one kind, each beside as many plain objects. */
import { range, shelf } from './actors.ts'
import { type Group, times } from './survey.ts'

const EVENTS = 20
const PLAIN = 'plain objects'
const FIRST_DAY = Temporal.PlainDate.from('2026-01-01')

const itemOf = (n: number) => ({ id: n, due: FIRST_DAY.add({ days: n }).toString() })

const KINDS: Record<string, (numbers: number[]) => unknown> = {
  [PLAIN]: numbers => numbers.map(itemOf),
  'objects beside a NaN': numbers => [...numbers.map(itemOf), Number.NaN],
  'shared objects'(numbers) {
    const items = numbers.map(itemOf)
    return { items, selected: items.filter(({ id }) => id % 2 === 0) }
  },
  'objects in a Map': numbers => new Map(numbers.map(n => [n, itemOf(n)])),
  'objects in a Set': numbers => new Set(numbers.map(itemOf)),
  'plain dates': numbers => numbers.map(id => ({ id, due: FIRST_DAY.add({ days: id }) })),
  'zoned times': numbers =>
    numbers.map(id => ({ id, due: FIRST_DAY.add({ days: id }).toZonedDateTime('Europe/Paris') })),
}

export const values: Group = {
  name: 'values',
  size: 100,
  async run(survey, size) {
    const shelfOf = (kind: string, n: number) =>
      survey.runtime.actor(shelf, `${kind.replaceAll(' ', '-')}-${n}`)
    const perValue = (what: string, kind: string, work: (n: number) => Promise<unknown>) =>
      survey.measure(
        `${what} with ${kind}, for each`,
        EVENTS * size,
        () => times(EVENTS, work, 1),
        kind === PLAIN ? undefined : `${what} with ${PLAIN}, for each`,
      )
    for (const [kind, make] of Object.entries(KINDS)) {
      const value = make(range(size))
      await perValue('a start', kind, n => shelfOf(kind, n).start({ value }))
      await perValue('an event', kind, () => shelfOf(kind, 0).send({ type: 'ADD' }))
    }
    await survey.deploy()
    for (const kind of Object.keys(KINDS))
      await perValue('a rehydration', kind, n => shelfOf(kind, n).send({ type: 'ADD' }))
  },
}
