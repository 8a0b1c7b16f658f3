/**
 * Sends a client's commands to one root actor and its children in the order of the calls, also while an asynchronous schema checks one of
 * them (`SendOrder`) or its blobs are stored (`BlobGate`). The checks run at the same time; only the sending waits. A command that is refused,
 * times out or is aborted meanwhile is never sent.
 */

import { blobHashesIn, blobUse } from '#actors/codec/blob.ts'
import { OverloadedError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { type Address, rootOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { BlobStore } from '#actors/ports/blobs.ts'
import type { AppliedCommand } from '#actors/ports/inbox.ts'
import { Sequencer } from '#actors/util/sequencer.ts'
import { BlobUpload, blobsIn } from '../util/blobs.ts'
import { Deadline, nothing, type Reached, type Waiter } from './wait.ts'

/** The caller needs only to know that its command is durable. */
export const STORED = Symbol('stored')
/**
 * Like `STORED`, but the result must have the actor's state, because a verb in the actor's owner returns that state.
 */
export const STORED_WITH_STATE = Symbol('stored with state')
/** The result needs no state. Unlike with `STORED`, an actor that has failed does not hold the event for a retry. */
export const APPLIED_WITHOUT_STATE = Symbol('applied without state')

export type SubmitUntil = string | typeof STORED | typeof STORED_WITH_STATE | typeof APPLIED_WITHOUT_STATE

/** What a client needs to send commands. */
export interface Submitter extends Waiter {
  /** Shared by all handles and verbs of a client. */
  readonly sendOrder: SendOrder
  /**
   * Resolves once the command's commit is durable.
   * @param until a state's path, `#tag` or `done` that the caller waits for. The result may then come later, with the first state at or after
   * the command that matches; the caller must check. With `STORED`, a command that a cluster holds rejects with `CommandHeldError`,
   * and an actor that has failed keeps an event.
   * @throws PerdureError
   */
  submit(command: Command, until?: SubmitUntil): Promise<AppliedCommand>
  /** Resolves once the commands that were sent to the actor so far have their replies; undefined if they have. Absent: the verbs wait for that. */
  whenAnswered?(address: Address): Promise<unknown> | undefined
}

/** Sends a command in its order, and waits for its reply. With a deadline, for at most that long. @throws TimeoutError, and what `submit` throws */
export function submitInOrder(
  to: Reached<Submitter>,
  command: Command | Promise<Command>,
  until?: SubmitUntil,
  deadline?: Deadline,
): Promise<AppliedCommand> {
  if (command instanceof Promise || to.service.sendOrder.delays(to.address))
    return submitLater(to, command, until, deadline)
  return deadline === undefined
    ? to.service.submit(command, until)
    : submitWithin(deadline, to, command, until)
}

/**
 * Sends a command once it is checked and has its turn. This function and `submitWithin` stand apart from
 * `submitInOrder`, so that a command which does not need their closures does not allocate them.
 */
function submitLater(
  to: Reached<Submitter>,
  checking: Command | Promise<Command>,
  until: SubmitUntil | undefined,
  deadline: Deadline | undefined,
): Promise<AppliedCommand> {
  return inOrder(to, checking, command => submitInOrder(to, command, until, deadline), deadline)
}

function submitWithin(
  deadline: Deadline,
  { service }: Reached<Submitter>,
  command: Command,
  until: SubmitUntil | undefined,
): Promise<AppliedCommand> {
  const awaiting = { what: `'${command.kind}'`, commandId: command.commandId, isReply: true }
  return deadline.wait(awaiting, (resolve, reject) => {
    service.submit(command, until).then(resolve, reject)
    return nothing
  })
}

/**
 * Calls `submit` after the client's earlier commands to the same root were sent: at once, unless a schema is asynchronous.
 * @param checking a command, or the request of an operation
 */
export function inOrder<Checked, Result>(
  to: Reached<Submitter>,
  checking: Checked | Promise<Checked>,
  submit: (checked: Checked) => Promise<Result>,
  deadline?: Deadline,
): Promise<Result> {
  const { sendOrder } = to.service
  if (!(checking instanceof Promise) && !sendOrder.delays(to.address)) return submit(checking)
  return sendOrder.send(checking, deadline ?? new Deadline(to), submit)
}

/** Like `inOrder`, for an operation that reads its actor before it sends anything: the earlier commands must be committed by then. */
export function afterReplies<Result>(
  to: Reached<Submitter>,
  operate: () => Promise<Result>,
  deadline?: Deadline,
): Promise<Result> {
  const { address, service } = to
  const { sendOrder } = service
  const answered = () => service.whenAnswered?.(address)
  // There is nothing to wait for if this call comes from within `send`, and so has its turn already, or if no earlier
  // command is unsent or unanswered.
  if (sendOrder.isSending(address) || (!sendOrder.delays(address) && answered() === undefined))
    return operate()
  return sendOrder.send(undefined, deadline ?? new Deadline(to), operate, answered)
}

const SCHEMA = { what: 'the wait for an asynchronous schema, before anything was sent,', isReply: true }

/** Keeps the commands to one root actor in order while an earlier one still waits, as for an asynchronous schema. */
export class SendOrder {
  readonly #roots = new Sequencer()
  readonly #waitingMax: number
  #waiting = 0
  /** The root whose command is being sent. A handle may send through a verb, which must not wait again. */
  #sending: Address | undefined

  constructor(waitingMax: number) {
    this.#waitingMax = waitingMax
  }

  /** Whether a command to that actor has to go through `send`. */
  delays(address: Address): boolean {
    if (this.#roots.isEmpty) return false
    const root = rootOf(address)
    return root !== this.#sending && this.#roots.has(root)
  }

  isSending(address: Address): boolean {
    return this.#sending === rootOf(address)
  }

  /**
   * Calls `submit` once the command is checked and all earlier ones are sent.
   * @param deadline limits the wait until then
   * @param answered is awaited after that
   * @throws OverloadedError, TimeoutError, and what the check or `submit` throws
   */
  async send<Checked, Result>(
    checking: Checked | Promise<Checked>,
    deadline: Deadline,
    submit: (checked: Checked) => Promise<Result>,
    answered?: () => Promise<unknown> | undefined,
  ): Promise<Result> {
    const { address } = deadline.to
    const root = rootOf(address)
    const isBehind = this.#roots.has(root)
    if (isBehind && this.#waiting >= this.#waitingMax) {
      // Nobody awaits the check of a refused command, so its failure must not become an unhandled rejection.
      Promise.resolve(checking).catch(nothing)
      throw new OverloadedError('the queue of commands behind a schema', this.#waiting, address)
    }
    const { turn, leave } = this.#roots.enter(root)
    const ready = Promise.all([checking, turn])
    ready.catch(nothing)
    if (isBehind) this.#waiting++
    try {
      const [checked] = await deadline.wait<Awaited<typeof ready>>(SCHEMA, (resolve, reject) => {
        ready.then(resolve, reject)
        return nothing
      })
      if (answered !== undefined) await answered()
      this.#sending = root
      // Not awaited: the next command does not wait for the reply.
      return submit(checked as Checked)
    } finally {
      this.#sending = undefined
      if (isBehind) this.#waiting--
      leave()
    }
  }
}

/** Sends commands after their blobs are stored. Later commands for the same root actor wait behind them; others do not. */
export class BlobGate {
  readonly #roots = new Sequencer()
  readonly #limits: Limits
  #waiting = 0

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** Whether the command has to go through `send`. */
  delays(command: Command): boolean {
    return (!this.#roots.isEmpty && this.#roots.has(rootOf(command.target))) || hasBlobs(command)
  }

  /** Resolves once the commands that wait for that actor were sent; undefined if none waits. */
  passed(address: Address): Promise<unknown> | undefined {
    return this.#roots.passed(rootOf(address))
  }

  /** The blobs stay pinned until `submit` has ended. @throws OverloadedError, and as `BlobUpload.store` */
  async send<Result>(
    command: Command,
    store: BlobStore,
    submit: (stored: Command) => Promise<Result>,
    prepare?: (stored: Command) => Promise<void>,
  ): Promise<Result> {
    const root = rootOf(command.target)
    if (this.#waiting >= this.#limits.inboxCommandsMax)
      throw new OverloadedError('the queue of commands behind a Blob', this.#waiting, command.target)
    const upload = new BlobUpload(command.target, store, this.#limits)
    const { turn, leave } = this.#roots.enter(root)
    this.#waiting++
    const storeAndSubmit = async (): Promise<Result> => {
      try {
        if (turn !== undefined) await turn
        // The blobs of a restore point are stored already, and only need to be kept.
        await upload.retain(hashesInPoint(command))
        const stored = await upload.store(command)
        await prepare?.(stored)
        // Not awaited: the next command does not wait for the reply.
        return submit(stored)
      } finally {
        this.#waiting--
        leave()
      }
    }
    try {
      return await storeAndSubmit()
    } finally {
      upload.release()
    }
  }
}

/** Returns the hashes of the blobs in an operation's point, where a reset or a fork carries them in encoded form. */
function hashesInPoint(command: Command): readonly string[] {
  return command.kind === 'operator' && 'point' in command.order ? blobHashesIn(command.order.point) : []
}

function hasBlobs(command: Command): boolean {
  return (
    (blobUse.areUsed && blobsIn(command).length > 0) ||
    (command.kind === 'operator' && hashesInPoint(command).length > 0)
  )
}
