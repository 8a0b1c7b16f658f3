/**
 * The state of an order as text, for tables and comparisons: `awaiting carrier, overdue`.
 */

interface Open {
  readonly open: { readonly stage: string | object; readonly schedule: 'unpromised' | 'promised' | 'overdue' }
}

/**
 * `value` is an order machine's state value. An open order is in two parallel regions, `stage` and `schedule`. Any
 * other order has ended, as in `'delivered'`, or is being canceled, as in `{ compensating: 'refunding' }`.
 */
export function orderState(value: unknown): string {
  if (typeof value === 'string') return words(value)
  if (typeof value !== 'object' || value === null || !('open' in value)) return words(outermost(value))
  const { open } = value as Open
  const [stage, schedule] = [outermost(open.stage), open.schedule]
  return schedule === 'overdue' ? `${words(stage)}, overdue` : words(stage)
}

/**
 * Returns the name of the outermost state, such as `reviewing` for `{ reviewing: 'asking' }`. The exception is an order
 * that waits for an operator: `{ compensating: 'unresolved' }` gives `unresolved`.
 */
function outermost(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value)
  const [state = '', within] = Object.entries(value)[0] ?? []
  return within === 'unresolved' ? within : state
}

function words(name: string): string {
  return name.replace(/[A-Z]/g, letter => ` ${letter.toLowerCase()}`)
}

/** Whether an operator must act because a compensation failed. */
export function needsPerson(state: string): boolean {
  return state.startsWith('unresolved')
}

/** States in which the shop has the order's money; in all others, the customer has it. */
export function isPaidFor(state: string): boolean {
  return /^(notifying|booking|awaiting carrier|partly shipped|in transit|delivered)/.test(state)
}
