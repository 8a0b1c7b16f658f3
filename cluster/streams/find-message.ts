/**
 * Reads one message of a stream, for callers that act on its absence. NATS answers "no message found" both if there is
 * no such message and if it cannot read the message's file. Its counts of the messages by subject are held in memory,
 * so only those prove that there is none.
 */

import type { StoredMsg, StreamAPI } from '@nats-io/jetstream'
import { UnavailableError } from '#actors/errors/errors.ts'

/** With `next_by_subj`, the query asks for the first message at or after `seq` that matches that subject. */
export type MessageQuery =
  { readonly last_by_subj: string } | { readonly seq: number; readonly next_by_subj?: string }

/**
 * Returns null only if the stream has no such message.
 * @throws UnavailableError if the servers cannot read the message, or cannot rule out that it exists
 */
export async function findMessage(
  streams: StreamAPI,
  stream: string,
  query: MessageQuery,
): Promise<StoredMsg | null> {
  const message = await streams.getMessage(stream, query)
  if (message !== null || !(await hasMessage(streams, stream, query))) return message
  // The message may have been stored since the first request.
  const justStored = await streams.getMessage(stream, query)
  if (justStored !== null) return justStored
  throw new UnavailableError(
    `stream ${stream} has the message ${JSON.stringify(query)}, but cannot read it: check the NATS servers' disks`,
  )
}

async function hasMessage(streams: StreamAPI, stream: string, query: MessageQuery): Promise<boolean> {
  if ('last_by_subj' in query) {
    const { state } = await streams.info(stream, { subjects_filter: query.last_by_subj })
    return Object.keys(state.subjects ?? {}).length > 0
  }
  const { seq, next_by_subj: subject } = query
  if (subject === undefined)
    return (await findMessage(streams, stream, { seq, next_by_subj: '>' }))?.seq === seq
  // For `>`, NATS may look only at the stream's last sequence, whose message can be deleted.
  for (const filter of subject === '>' ? ['*', '*.>'] : [subject]) {
    const last = await findMessage(streams, stream, { last_by_subj: filter })
    if (last !== null && last.seq >= seq) return true
  }
  return false
}
