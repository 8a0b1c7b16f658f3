/**
 * Appends an item in place, although the type says `readonly`, and returns the list. The caller must own the list, and
 * must use the result.
 *
 * An empty list is left alone, and a new list is returned instead. An empty list may be a shared constant. Besides, a
 * `push` to it would make V8 allocate room for 17 items, while most lists of a step have one.
 */
export function appended<Item>(list: readonly Item[], item: Item): readonly Item[] {
  if (list.length === 0) return [item]
  const own = list as Item[]
  own.push(item)
  return own
}

/** Equals `[...list, item]`, for which V8 would allocate room for 16 further items. */
export function withLast<Item>(list: readonly Item[], item: Item): Item[] {
  return list.toSpliced(list.length, 0, item)
}
