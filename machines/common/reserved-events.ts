/**
 * Event types that only the engine may send, and which of them a machine may handle.
 */

/** Whether only the engine may send events of this type. */
export function isReservedType(type: string): boolean {
  return type.startsWith('xstate.') || type.startsWith('$')
}

const observablePrefixes = [
  'xstate.done.actor.',
  'xstate.error.actor.',
  'xstate.snapshot.',
  'xstate.done.state.',
]

/**
 * Whether a machine may name this type in `on`. Reserved types are allowed only where XState offers no other way to observe
 * a spawned child.
 */
export function mayListenFor(type: string): boolean {
  return (
    !isReservedType(type) ||
    observablePrefixes.some(prefix => type.startsWith(prefix) && type.length > prefix.length)
  )
}
