/** The answers that the staff can give to each kind of case. */
import type { CaseKind } from '../../actors/common/cases.ts'
import type { OrderEvent } from '../../actors/order/events.ts'

export const noteLengthMax = 2_000

/** Begins the note of each order that was rejected together with others. The training recognizes those orders by it. */
export const bulkNotePrefix = 'Rejected in bulk: '

export interface Answer {
  /** The text of its button, and its value in the form. */
  readonly label: string
  readonly needsNote: boolean
  /** Whether it also blocks the order's customer and personal signals, or those of them that the reviewer selects. */
  readonly blocks?: boolean
  event(by: string, note: string, caseId: string): OrderEvent
}

const close: Answer = {
  label: 'Close the case',
  needsNote: true,
  event: (by, note, caseId) => ({ type: 'CLOSE_CASE', case: caseId, by, note }),
}

const refuse: Answer = {
  label: 'Refuse',
  needsNote: true,
  event: (by, reason) => ({ type: 'REFUSE', by, reason }),
}

const decisions: Partial<Record<CaseKind, readonly Answer[]>> = {
  review: [
    {
      label: 'Approve',
      needsNote: false,
      event: (by, note) => ({ type: 'APPROVE', by, ...(note && { note }) }),
    },
    refuse,
    { ...refuse, label: 'Refuse and block', blocks: true },
  ],
  unresolved: [
    {
      label: 'Try again',
      needsNote: false,
      event: (by, note) => ({ type: 'RETRY_UNDO', by, ...(note && { note }) }),
    },
    {
      label: 'Settled by hand',
      needsNote: true,
      event: (by, note) => ({ type: 'SETTLED_BY_HAND', by, note }),
    },
  ],
}

export const answersTo = (kind: CaseKind): readonly Answer[] =>
  Object.hasOwn(decisions, kind) ? decisions[kind]! : [close]
