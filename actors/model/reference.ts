/**
 * A reference to another actor. It can be part of events, contexts and replies, can be stored, and means the same actor in any process. To send to the actor,
 * use `sendTo` in a machine.
 */
import type { Address, InstanceId } from './address.js'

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

  /** @throws Error always, since a step can only send by an effect. */
  send(): never {
    throw new Error(
      `${this.address} is a reference: use sendTo(ref, event) in the machine, or a client's handle`,
    )
  }
}
