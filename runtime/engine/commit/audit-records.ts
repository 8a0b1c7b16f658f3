/** Decides which commands the audit log records, and what it says about them. */

import { type Address, typeOf } from '../../../actors/model/address.js'
import { type AuditRecord, auditKeyOf, ERASED, isApproval } from '../../../actors/model/audit.js'
import { CALLER_REASON_CHARS_MAX, type Caller } from '../../../actors/model/caller.js'
import type { Command, Operation } from '../../../actors/model/command.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import { defined } from '../../../actors/util/defined.js'
import { rulesOf } from '../step/apply-operation.js'
import type { Extension } from './extension.js'

const PROGRAM: Caller = { via: 'program' }
const DETAIL_CHARS_MAX = 200

interface Action {
  readonly operation: string
  readonly reason?: string | undefined
  readonly detail?: string | undefined
}

export const auditLog: Extension = {
  tookEffect(command, seq, open) {
    const isApplied = seq === undefined || open.entries.at(-1)?.outcome === 'applied'
    const record =
      open.format < FORMAT_OF.audit ? undefined : auditRecordOf(command, open.now, seq, isApplied)
    if (record !== undefined && !isSameRetry(open.audit.at(-1), record)) open.audit.push(record)
  },
}

/** The record of a command that has taken effect; undefined if it needs none. */
export function auditRecordOf(
  command: Command,
  at: number,
  seq?: number,
  isApplied = true,
): AuditRecord | undefined {
  const caller = command.caller ?? (isIntervention(command) ? PROGRAM : undefined)
  // The redrive of a dead letter has its own record.
  if (caller === undefined || command.redriven !== undefined) return undefined
  const { target } = command
  return {
    ...recordOf(target, actionOf(command, isApplied), caller, at),
    address: target,
    ...defined({ seq }),
  }
}

/** Names the type of the actor, but not its key. */
export function erasureRecord(root: Address, caller: Caller | undefined, at: number): AuditRecord {
  return recordOf(root, { operation: 'erase' }, caller ?? PROGRAM, at)
}

/** Whether both belong to one retry by hand, which begins an attempt of each failed task. */
function isSameRetry(one: AuditRecord | undefined, next: AuditRecord): boolean {
  const isRetry = next.operation === 'retry' && one?.operation === 'retry'
  return isRetry && one.address === next.address && one.caller === next.caller && one.via === next.via
}

function isIntervention(command: Command): boolean {
  if (command.kind !== 'operator' || command.sender !== undefined) return false
  const { order: operation } = command
  return (
    rulesOf(operation).isAudited === true && !(operation.type === 'terminate' && operation.reason === ERASED)
  )
}

function recordOf(address: Address, action: Action, caller: Caller, at: number): AuditRecord {
  const reason = (action.reason ?? caller.reason)?.slice(0, CALLER_REASON_CHARS_MAX).toWellFormed()
  const detail = action.detail?.slice(0, DETAIL_CHARS_MAX).toWellFormed()
  return {
    at,
    operation: action.operation,
    via: caller.via,
    actor: auditKeyOf(address),
    type: typeOf(address),
    ...defined({ caller: caller.name, reason, detail }),
  }
}

function actionOf(command: Command, isApplied: boolean): Action {
  const isBuiltIn = command.target.startsWith('perdure:')
  if (command.kind === 'start') return { operation: 'start', ...(isBuiltIn && planIn(command.input)) }
  if (command.kind === 'message') {
    const { type, reason, approved } = command.event
    const why = typeof reason === 'string' && { reason }
    if (!isApproval(command.event)) return { operation: 'send', detail: type, ...(isBuiltIn && why) }
    const decision = `${approved ? 'approved' : 'denied'}${isApplied ? '' : ', without effect'}`
    return { operation: 'send', detail: `${type}: ${decision}`, ...why }
  }
  return command.kind === 'operator' ? operationOf(command.order) : { operation: command.kind }
}

function operationOf(operation: Operation): Action {
  const reason = 'reason' in operation ? operation.reason : undefined
  switch (operation.type) {
    case 'attempt':
      return { operation: 'retry' }
    case 'redrive':
      return { operation: 'retryDeadLetter', detail: `dead letter ${operation.letter}` }
    case 'drop':
      return { operation: 'dropDeadLetter', reason, detail: `dead letter ${operation.letter}` }
    case 'reset':
      return { operation: 'reset', reason, detail: `to entry ${operation.toSeq}` }
    case 'upgrade':
      return { operation: 'upgrade', detail: `to version ${operation.version}` }
    default:
      return { operation: operation.type, reason }
  }
}

/** What a batch or a schedule is going to do. */
function planIn(input: unknown): Omit<Action, 'operation'> {
  const { query, order, plan } = Object(input) as Record<string, Record<string, unknown> | undefined>
  if (order === undefined) return plan === undefined ? {} : { detail: `starts ${plan.type}` }
  const what = order.send === undefined ? Object.keys(order)[0] : `send ${Object(order.send).type}`
  const reason = [order.cancel, order.terminate].find(one => typeof one === 'string')
  return { detail: `${what} on ${query?.type}`, reason }
}
