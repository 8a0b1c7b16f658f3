/** Removes one message from the servers' files. */

import type { StreamAPI } from '@nats-io/jetstream'
import { findMessage } from './find-message.ts'

/** Has the servers overwrite the message. Another erasure or a sweep may have done so first, which is no error. */
export async function eraseMessage(streams: StreamAPI, stream: string, seq: number): Promise<void> {
  try {
    // With `true`, the servers overwrite the message instead of only marking it as deleted.
    await streams.deleteMessage(stream, seq, true)
  } catch (error) {
    if ((await findMessage(streams, stream, { seq })) !== null) throw error
  }
}
