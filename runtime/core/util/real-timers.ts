/** Node's own timer functions, which also work while a test runner's fake timers are installed. */

import timers from 'node:timers'

/** Fake timers may be installed before this module loads. Those of Vitest and Jest keep the original on their clock. */
function original<Name extends 'setImmediate' | 'setTimeout' | 'clearTimeout'>(
  name: Name,
): (typeof timers)[Name] {
  const current = timers[name]
  const { clock } = current as { clock?: Record<string, (typeof timers)[Name]> }
  return clock?.[`_${name}`] ?? current
}

export const setRealImmediate = original('setImmediate')
export const setRealTimeout = original('setTimeout')
export const clearRealTimeout = original('clearTimeout')
