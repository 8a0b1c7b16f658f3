/**
 * The order of the messages that wait in an agent's queue, and which of them get an answer.
 *
 * A message with the mode `append` gets no answer. Messages with the mode `steer` that wait at the same time have the
 * same `answerId`, and that answer begins after the last of them. Every other message has an answer of its own.
 */
import type { Queued } from './state.ts'

/**
 * Returns the queue with a new message. A steering message goes ahead of those that wait for an answer of their own.
 */
export function withQueued(queued: readonly Queued[], added: Queued): Queued[] {
  if (added.mode !== 'steer' || added.replaces !== undefined) return [...queued, added]
  // An edit removes all messages that are ahead of it, so no message may overtake an edit.
  const lastEdit = queued.findLastIndex(item => item.replaces !== undefined)
  const overtaken = queued.findIndex((item, index) => index > lastEdit && item.mode === undefined)
  const position = overtaken === -1 ? queued.length : overtaken
  const previous = queued.slice(0, position).findLast(item => item.mode !== 'append')
  const answerId = previous?.mode === 'steer' ? previous.answerId : added.answerId
  return queued.toSpliced(position, 0, { ...added, answerId })
}

/** Returns the queued messages at which an answer will begin, in order. */
export function questionsIn(queued: readonly Queued[]): Queued[] {
  const answered = queued.filter(item => item.mode !== 'append')
  return answered.filter((item, index) => item.answerId !== answered[index + 1]?.answerId)
}

/** Whether a queued message waits for the next model call, and not for the end of the answer in progress. */
export function isSteered(queued: readonly Queued[]): boolean {
  return questionsIn(queued)[0]?.mode === 'steer'
}
