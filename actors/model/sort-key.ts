/**
 * The order in which a parent and its children set timers, so that those due at the same time fire in the order of XState.
 * XState starts a child, or sends to it, in the middle of the parent's actions: timers that the child sets then come before
 * those of the parent's later actions. Here the child is stepped after the parent, so positions of entries do not show that.
 *
 * A sort key is the position of the parent's entry, then the index of the effect that started the child or was sent to it, and so
 * on for children of children. The last number is the index of the timer's own effect.
 */
export type TimerSortKey = readonly number[]

/** Negative when `a` comes first. A key comes before those that it is a prefix of. */
export function compareSortKeys(a: TimerSortKey, b: TimerSortKey): number {
  for (let level = 0; level < a.length && level < b.length; level++)
    if (a[level] !== b[level]) return a[level]! - b[level]!
  return a.length - b.length
}
