/**
 * Messages between supervisor and runtime process. They contain lists, to reduce their number under load.
 */
import type { CircuitName } from '../orders/service/providers/circuit-breaker.ts'
import type { OrderCommand } from './order-record.ts'

/** Maximum number of commands in flight: enough to fill commits, and few enough to be sent again at once. */
export const inFlightMax = 128

export type ToRuntime =
  | { readonly type: 'commands'; readonly commands: readonly OrderCommand[] }
  /** Commands that were acknowledged as applied before a crash: report when they are settled. */
  | { readonly type: 'settle'; readonly commands: readonly Pick<OrderCommand, 'id' | 'orderId'>[] }
  /** The input has ended: fire the remaining timers. */
  | { readonly type: 'finish' }
  | { readonly type: 'stop' }

export type FromRuntime =
  | { readonly type: 'ready' }
  /** Command ids: committed and applied, settled, and applied without a transition. */
  | {
      readonly type: 'notices'
      readonly applied: readonly string[]
      readonly settled: readonly string[]
      readonly unhandled: readonly string[]
    }
  | { readonly type: 'refused'; readonly id: string; readonly message: string }
  /** New state of the circuit breaker. */
  | { readonly type: 'circuit'; readonly state: CircuitName }
  | { readonly type: 'finished' }
  | { readonly type: 'failed'; readonly message: string }
