/**
 * Appends an item in place and returns the list. An empty list is left alone, and a new list is returned instead. An
 * empty list may be a shared constant, and a `push` to it would make room for 17 items, while most lists of a step have
 * one.
 */
export function appended<Item>(list: readonly Item[], item: Item): readonly Item[] {
  if (list.length === 0) return [item]
  const own = list as Item[]
  own.push(item)
  return own
}
