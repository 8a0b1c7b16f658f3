/** A stream's reply to a message that was published to it. */

export interface StoreReply {
  readonly seq?: number
  readonly error?: StoreError
}

export interface StoreError {
  readonly err_code: number
  readonly description: string
}

/** @throws Error when the bytes are not a valid reply. */
export function storeReply(body: Uint8Array): StoreReply {
  return JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString('utf8'))
}
