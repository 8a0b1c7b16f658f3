/**
 * A reference to another actor. It can be part of events, contexts and replies, can be stored, and means the same actor in any process.
 * The code of a machine can send to it.
 */
import type { Address, InstanceId } from './address.js'

/** Sends for the code of one step, or of one custom action. */
export interface Sender {
  send(to: Reference, event: unknown): void
}

/** Who sends for the code that runs now. */
export const senders: {
  /** Set while a machine computes a step. */
  ofStep: Sender | undefined
  /** The custom action that runs, or that has begun the running callback. */
  ofAction: () => Sender | undefined
} = { ofStep: undefined, ofAction: () => undefined }

export class Reference {
  readonly address: Address
  readonly #instance: InstanceId | undefined

  constructor(address: Address, instance?: InstanceId) {
    this.address = address
    this.#instance = instance
  }

  /** Which of successive actors at the address is meant (record.ts). Undefined: whichever is there. */
  get instance(): InstanceId | undefined {
    return this.#instance
  }

  /** XState displays this. */
  get id(): string {
    return this.address
  }

  /** @throws Error outside the steps and custom actions of a machine */
  send(event: unknown): void {
    const sender = senders.ofStep ?? senders.ofAction()
    if (sender === undefined) throw cannotSend(this)
    sender.send(this, event)
  }
}

/** A workflow or machine may have caught this error and stored its text, so the text must not change. */
export function cannotSend({ address }: Reference): Error {
  return new Error(`${address} is a reference: use sendTo(ref, event) in the machine, or a client's handle`)
}
