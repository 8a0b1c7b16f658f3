/** Decides which commands the audit log records, and what it says about them. */

import { WHOLE_RUNTIME } from '#actors/contract/audit.ts'
import { type Address, rootOf, typeOf } from '#actors/model/address.ts'
import { type AuditRecord, approvalsIn, auditKeyOf, ERASED } from '#actors/model/audit.ts'
import { CALLER_CHARS_MAX, CALLER_REASON_CHARS_MAX, type Caller } from '#actors/model/caller.ts'
import type { Command, Operation } from '#actors/model/command.ts'
import type { CallInDoubt, JournalEntry } from '#actors/model/commit.ts'
import { anonymousDebtText, type Debt, debtText } from '#actors/model/debt.ts'
import { defined } from '#actors/util/defined.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { rulesOf } from '../step/apply-operation.ts'

const PROGRAM: Caller = { via: 'program' }
const DETAIL_CHARS_MAX = 200
const DROPPED_CHARS_MAX = 2_000

interface Action {
  readonly operation: string
  readonly reason?: string | undefined
  readonly detail?: string | undefined
  /** Who made the decision, according to the event's `by`. */
  readonly by?: string
}

/** Adds the audit records of a command that has taken effect. */
export function audit(command: Command, seq: number | undefined, open: OpenCommit): void {
  // `seq` is undefined for an operation without an entry. Otherwise the command's entry is the commit's last.
  const isApplied = seq === undefined || open.entries.at(-1)?.outcome === 'applied'
  for (const record of auditRecordsOf(command, open.now, seq, isApplied))
    if (!isSameRetry(open.audit.at(-1), record)) open.audit.push(record)
}

/**
 * Returns the audit records of a command: one for each tool approval or denial in it, or else at most one.
 */
export function auditRecordsOf(command: Command, at: number, seq?: number, isApplied = true): AuditRecord[] {
  // The redrive of a dead letter has its own record.
  if (command.redriven !== undefined) return []
  const { target, caller } = command
  const actions = decisionsIn(command, isApplied)
  if (actions.length === 0 && (caller !== undefined || isIntervention(command)))
    actions.push(actionOf(command))
  return actions.map(action => ({
    ...recordOf(target, action, caller ?? { ...PROGRAM, ...defined({ name: action.by }) }, at),
    address: target,
    ...defined({ seq }),
  }))
}

/** Returns an action for each approval or denial of an agent's tool call in the command's event. */
function decisionsIn(command: Command, isApplied: boolean): Action[] {
  if (command.kind !== 'message') return []
  const { event, sender, target } = command
  // A decision that an agent forwards to its sub-agent has been recorded already.
  if (sender !== undefined && rootOf(sender) === rootOf(target)) return []
  // A `MESSAGE` can carry several decisions, and its outcome does not show which of them met a waiting call.
  const condition = event.type === 'MESSAGE' ? ', if the call was waiting' : ''
  return approvalsIn(event).map(({ approved, reason, by }) => ({
    operation: 'send',
    detail: `${event.type}: ${approved ? 'approved' : 'denied'}${isApplied ? condition : ', without effect'}`,
    ...(typeof reason === 'string' && { reason }),
    ...(typeof by === 'string' && by !== '' && { by: by.slice(0, CALLER_CHARS_MAX).toWellFormed() }),
  }))
}

/** Creates the record of an erasure, which names the actor's type but not its key. */
export function erasureRecord(
  root: Address,
  caller: Caller | undefined,
  at: number,
  dropped: readonly Debt[] = [],
): AuditRecord {
  return withDropped(
    recordOf(root, { operation: 'erase' }, caller ?? PROGRAM, at),
    dropped.map(anonymousDebtText),
  )
}

export function closingRecord(
  { command: { target: address }, call }: CallInDoubt,
  reason: string,
  caller: Caller | undefined,
  at: number,
): AuditRecord {
  const action = { operation: 'closeCall', reason, detail: `${call.activity}: call ${call.id}` }
  return { ...recordOf(address, action, caller ?? PROGRAM, at), address }
}

export function pauseRecord(
  operation: 'pause' | 'resume',
  caller: Caller | undefined,
  at: number,
): AuditRecord {
  return { ...recordOf(WHOLE_RUNTIME, { operation }, caller ?? PROGRAM, at), address: WHOLE_RUNTIME }
}

/**
 * Adds dropped debts to the audit record of the commit's last entry. An anonymous start gets a record only for them.
 */
export function auditDropped(
  { address, seq, command }: JournalEntry,
  dropped: readonly Debt[],
  open: OpenCommit,
): void {
  const last = open.audit.at(-1)
  // If the entry has a record already, the record with the debts replaces it.
  if (last?.address === address && last.seq === seq) open.audit.pop()
  const record = {
    ...recordOf(address, actionOf(command), command.caller ?? PROGRAM, open.now),
    address,
    seq,
  }
  open.audit.push(
    withDropped(
      record,
      dropped.map(debt => debtText(debt, address)),
    ),
  )
}

function withDropped(record: AuditRecord, debts: readonly string[]): AuditRecord {
  if (debts.length === 0) return record
  const all = debts.join('; ')
  const listed = all.length > DROPPED_CHARS_MAX ? `${all.slice(0, DROPPED_CHARS_MAX).toWellFormed()}…` : all
  return { ...record, detail: `${record.detail === undefined ? '' : `${record.detail}; `}dropped ${listed}` }
}

/** Whether both records come from one manual retry, which sends a command for each failed task. */
function isSameRetry(last: AuditRecord | undefined, next: AuditRecord): boolean {
  const isRetry = next.operation === 'retry' && last?.operation === 'retry'
  return isRetry && last.address === next.address && last.caller === next.caller && last.via === next.via
}

/**
 * Whether the command is an operation from outside that is recorded even without a known caller. The termination that
 * an erasure sends is left out, since the erasure has its own record, without the actor's key.
 */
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

function actionOf(command: Command): Action {
  const isBuiltIn = command.target.startsWith('perdure:')
  if (command.kind === 'start') return { operation: 'start', ...(isBuiltIn && planIn(command.input)) }
  if (command.kind === 'message') {
    const { type, reason } = command.event
    // An operator who fails an event of a consumer group does so by a message with `failedOffset`.
    if (isBuiltIn && 'failedOffset' in command.event)
      return { operation: 'settle', reason: String(reason), detail: `failed: ${command.event.failedOffset}` }
    return { operation: 'send', detail: type, ...(isBuiltIn && typeof reason === 'string' && { reason }) }
  }
  return command.kind === 'operator' ? operationOf(command.order) : { operation: command.kind }
}

function operationOf(operation: Operation): Action {
  const reason = 'reason' in operation ? operation.reason : undefined
  switch (operation.type) {
    // A manual retry sends `attempt` for each task that waits after a failure.
    case 'attempt':
      return { operation: 'retry' }
    case 'cancel':
      return { operation: 'cancel', reason, detail: 'token' in operation ? 'by its starter' : undefined }
    case 'spawn':
      return { operation: 'start' }
    case 'settle': {
      const { call, item, as } = operation
      return { operation: 'settle', reason, detail: `${as}: ${call}${item === undefined ? '' : `[${item}]`}` }
    }
    case 'redrive':
      return { operation: 'retryDeadLetter', detail: `dead letter ${operation.letter}` }
    case 'drop':
      return { operation: 'dropDeadLetter', reason, detail: `dead letter ${operation.letter}` }
    case 'reset':
      // The retry of a failed actor is stored as a reset with `end`.
      return operation.end === undefined
        ? { operation: 'reset', reason, detail: `to entry ${operation.toSeq}` }
        : { operation: 'retry', reason, detail: `from entry ${operation.toSeq}` }
    case 'upgrade':
      return {
        operation: 'upgrade',
        detail: operation.dismiss
          ? 'with dismiss'
          : `to version ${operation.version}${operation.begin ? ', with begin' : ''}`,
      }
    default:
      return { operation: operation.type, reason }
  }
}

/** What a batch or a schedule is going to do. */
function planIn(input: unknown): Omit<Action, 'operation'> {
  // The input of a batch has a `query` and an `order`, such as `{ cancel: 'why' }`. That of a schedule has a `plan`.
  const { query, order, plan } = Object(input) as Record<string, Record<string, unknown> | undefined>
  if (order === undefined) return plan === undefined ? {} : { detail: `starts ${plan.type}` }
  const what = order.send === undefined ? Object.keys(order)[0] : `send ${Object(order.send).type}`
  const reason = [order.cancel, order.terminate].find(value => typeof value === 'string')
  return { detail: `${what} on ${query?.type}`, reason }
}
