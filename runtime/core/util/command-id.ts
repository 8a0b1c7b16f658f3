/** Generates ids for commands whose sender gave none, in local and remote clients. */
import { randomUUID, webcrypto } from 'node:crypto'
import { markedId } from '#actors/model/command-id.ts'

/** The random digits of a version 4 UUID, without those that `markedId` replaces. */
const RANDOM_DIGITS = [...'xxxxxxxx-xxxx-4xxx-8xxx-'.matchAll(/x/g)].map(({ index }) => index)
const HEX = Buffer.from('0123456789abcdef')
const IDS_PER_FILL = 256

/** Read now, because a step replaces this function by one that is deterministic. */
const fillRandom = webcrypto.getRandomValues.bind(webcrypto)
const random = new Uint8Array(IDS_PER_FILL * RANDOM_DIGITS.length)
let usedBytes = random.length

const UUID = '00000000-0000-4000-8000-000000000000'
const resentId = Buffer.from(markedId(UUID, 'resent'))
const localId = Buffer.from(markedId(UUID, 'local'))

/** Gives the id new random digits. `randomUUID` would allocate about twenty strings for each command. */
function nextId(id: Buffer): string {
  if (usedBytes === random.length) {
    fillRandom(random)
    usedBytes = 0
  }
  for (const at of RANDOM_DIGITS) id[at] = HEX[random[usedBytes++]! % HEX.length]!
  return id.toString('latin1')
}

/** Makes an id for a client that may send a command again. It is unique across processes. */
export function mintCommandId(): string {
  return nextId(resentId)
}

/** Makes an id for a runtime that puts commands into its own inbox, and so never sends one again. */
export function mintLocalCommandId(): string {
  return nextId(localId)
}

/** Makes an id with which a person may repeat the command much later. It counts as an id that the caller has given. */
export function mintLastingId(): string {
  return randomUUID()
}
