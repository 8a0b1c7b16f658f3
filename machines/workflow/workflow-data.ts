/** The data of a workflow, and its form for many pending steps, events or calls. */
import type { ErrorValue } from '../../actors/errors/errors.js'
import type { ActorEvent } from '../../actors/model/command.js'
import type { ActorStatus } from '../../actors/model/logic.js'
import type { StoredCall } from './calls.js'
import { type IndexedId, type MailboxData, mailboxDataOf, type SharedMailbox } from './mailbox.js'
import type { SharedWaits } from './pending-waits.js'

/** The data of a workflow that can be read without its code. */
export interface WorkflowData extends MailboxData {
  readonly status: ActorStatus
  /** Ids of the pending steps. */
  readonly waits: readonly string[]
  /** Types of the events that it is waiting to receive. */
  readonly receives: readonly string[]
  readonly context: unknown
  /** Ids of the pending steps whose actors were asked to end; absent if there are none. */
  readonly ending?: readonly string[] | undefined
  readonly output?: unknown
  readonly error?: ErrorValue
}

type ShortParts = Pick<WorkflowData, 'receives' | 'context' | 'ending'>

/**
 * The data of an active workflow with long lists. It shares them with the states before and after it, and builds their plain
 * form when one of them is read, usually once for a commit.
 */
export class LongData implements WorkflowData {
  readonly status = 'active'
  readonly receives: readonly string[]
  readonly context: unknown
  readonly ending: readonly string[] | undefined
  readonly sharedWaits: SharedWaits
  readonly mailbox: SharedMailbox
  #waits: readonly string[] | undefined
  #mailboxData: MailboxData | undefined

  constructor({ receives, context, ending }: ShortParts, waits: SharedWaits, mailbox: SharedMailbox) {
    this.receives = receives
    this.context = context
    this.ending = ending
    this.sharedWaits = waits
    this.mailbox = mailbox
  }

  get waits(): readonly string[] {
    this.#waits ??= this.sharedWaits.byId.keys()
    return this.#waits
  }

  get events(): readonly ActorEvent[] {
    return this.#plainMailbox.events
  }

  get held(): readonly IndexedId[] | undefined {
    return this.#plainMailbox.held
  }

  get callIds(): readonly IndexedId[] | undefined {
    return this.#plainMailbox.callIds
  }

  get calls(): readonly StoredCall[] | undefined {
    return this.mailbox.calls.size === 0 ? undefined : this.mailbox.calls.values()
  }

  /** The same data as it would be decoded. */
  get plain(): WorkflowData {
    const { status, waits, receives, context, ending } = this
    return { status, waits, receives, context, ...this.#plainMailbox, ...(ending && { ending }) }
  }

  get #plainMailbox(): MailboxData {
    this.#mailboxData ??= mailboxDataOf(this.mailbox.items.values(), this.mailbox.calls.values())
    return this.#mailboxData
  }
}

export function isWaitingFor(data: WorkflowData, id: string): boolean {
  return data instanceof LongData ? data.sharedWaits.byId.has(id) : data.waits.includes(id)
}

export function callIn(data: WorkflowData, id: string): StoredCall | undefined {
  return data instanceof LongData ? data.mailbox.calls.get(id) : data.calls?.find(call => call.id === id)
}

export function listLengths(data: WorkflowData): readonly [waits: number, events: number] {
  return data instanceof LongData
    ? [data.sharedWaits.byId.size, data.mailbox.items.size]
    : [data.waits.length, data.events.length]
}
