/**
 * The dummy traffic of the cluster bench's `--floor` baseline. It matches an order's messages in number and size, as a
 * server counted them in a real run (`/connz`, `/jsz`). Their payloads are never encoded or decoded.
 */
import { type GroupedCommand, groupedCommand } from '#cluster/wire/command-message.ts'
import { commandsPerOrder } from '../order-machine.ts'

/** Client messages for each order: the start and DELIVERED. */
const MESSAGES_PER_ORDER = 2
/** The average number of commands that one client message leads to. */
export const COMMANDS_PER_MESSAGE = commandsPerOrder / MESSAGES_PER_ORDER
/** The bytes that one client message adds to a commit. */
export const COMMIT_BYTES_PER_MESSAGE = 565 * COMMANDS_PER_MESSAGE
/** The size of the answer to one client message. */
const ANSWER_BYTES = 280

const COMMAND_BODY = new Uint8Array(40).fill(0x20)
/** Has the length of a generated command id. */
const ID = '00000000-0000-4000-8000-000000000000'

export const ANSWERS = `perdure.r.${ID}`

/** A command as it appears in a batch for its shard. */
export function floorCommand(order: number): GroupedCommand {
  return groupedCommand(`order/o-${order}`, {
    subject: '',
    headers: [
      ['Perdure-Command-Id', ID],
      ['Perdure-Reply', `${ANSWERS}.+0000`],
      ['Perdure-Until', 'underway'],
      ['content-type', 'application/msgpack'],
    ],
    body: COMMAND_BODY,
  })
}

/** The order number in an actor's key. */
export function orderOfKey(key: string): number {
  return Number(key.slice(key.indexOf('-') + 1))
}

/** Packs the answers for several orders into one message. */
export function floorAnswers(orders: readonly number[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(orders.length * ANSWER_BYTES)
  for (const [index, order] of orders.entries()) bytes.writeUInt32LE(order, index * ANSWER_BYTES)
  return bytes
}

export function ordersAnswered(answers: Uint8Array): number[] {
  const bytes = Buffer.from(answers.buffer, answers.byteOffset, answers.length)
  return Array.from({ length: bytes.length / ANSWER_BYTES }, (_, at) => bytes.readUInt32LE(at * ANSWER_BYTES))
}
