/**
 * Appends in place, except to an empty list, which may be a shared constant. Most lists of a step have one item, and a `push` to an empty
 * one makes room for 17.
 */
export function appended<Item>(list: readonly Item[], item: Item): readonly Item[] {
  if (list.length === 0) return [item]
  const own = list as Item[]
  own.push(item)
  return own
}
