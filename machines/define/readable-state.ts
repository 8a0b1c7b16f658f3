/**
 * Reads a stored state without its definition, to display actors whose code is not available.
 *
 * Reads the stored forms of all kinds of logic: a machine's `[value, context, rest?]`, a store's `{ context, … }`, a
 * workflow's, a reducer's bare context. Runs no user code. Tags, meta and `can` need the definition and are left out.
 */
import * as codec from '../../actors/codec/codec.js'
import { defined } from '../../actors/util/defined.js'
import type { Stored } from '../statechart/interpreter/stored-state.js'
import { isWorkflowState, readWorkflowState, WorkflowSnapshot } from '../workflow/stored-workflow.js'

export interface ReadableState {
  /** The state value as users see it; `{}` for logic without states. */
  readonly value: unknown
  readonly context: unknown
  readonly output?: unknown
  readonly error?: unknown
}

/**
 * @param value the state's value from the journal's index, if known. It distinguishes a machine from a reducer whose
 * context is an array.
 */
export function readableState(bytes: Uint8Array, value?: unknown): ReadableState {
  if (isWorkflowState(bytes)) return readableWorkflow(bytes)
  const stored = codec.decode(bytes)
  if (isMachineState(stored, value)) {
    const [own, context, rest = {}] = stored
    return {
      value: own,
      context,
      ...defined({ output: rest.output, error: rest.error }),
    }
  }
  const context = isStoreState(stored) ? stored.context : stored
  return { value: {}, context }
}

function readableWorkflow(bytes: Uint8Array): ReadableState {
  const { value, context, output, error } = new WorkflowSnapshot(readWorkflowState(bytes).data)
  return { value, context, ...defined({ output, error }) }
}

function isMachineState(stored: unknown, value: unknown): stored is Stored {
  if (!Array.isArray(stored) || (stored.length !== 2 && stored.length !== 3)) return false
  const [own] = stored as unknown[]
  if (value !== undefined) return JSON.stringify(own) === JSON.stringify(value)
  return typeof own === 'string' || (typeof own === 'object' && own !== null)
}

function isStoreState(stored: unknown): stored is { readonly context: unknown } {
  return (
    typeof stored === 'object' &&
    stored !== null &&
    Object.getPrototypeOf(stored) === Object.prototype &&
    Object.hasOwn(stored, 'context')
  )
}
