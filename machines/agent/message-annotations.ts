/**
 * What one call of `modelActivity` tells the later ones. The activity has no state, so it writes an annotation into the
 * response's message, as `providerOptions.perdure`. A machine then only appends messages, and a result does not repeat
 * the conversation. Annotations are stored, and hold no positions, since a machine may drop its oldest messages.
 */
import type { ModelMessage } from 'ai'
import { findUnanswered, withoutItemIds, withoutRefusedContent } from './refusals.ts'

export type Annotation = {
  /** The provider's id for each tool call of this response. */
  providerIds?: Record<string, string>
  /** Set if the messages before this response are sent without item ids. */
  areItemsForgotten?: true
  /** How many of the unanswered messages before this response are left out, counted from the newest. */
  refused?: number
}

export function addAnnotation(response: readonly ModelMessage[], annotation: Annotation): ModelMessage[] {
  return response.map(message =>
    message.role === 'assistant' && Object.keys(annotation).length > 0
      ? { ...message, providerOptions: { ...message.providerOptions, perdure: annotation } }
      : message,
  )
}

/** Returns the messages to send, without their annotations, and the provider's ids of their tool calls. */
export function readAnnotations(stored: readonly ModelMessage[]): {
  messages: ModelMessage[]
  providerIds: Map<string, string>
} {
  let messages: ModelMessage[] = []
  let forgottenBefore = 0
  const providerIds = new Map<string, string>()
  // An annotation concerns the messages before its response. So it is applied to the messages collected so far, and
  // then its own message is added without the annotation.
  for (const { providerOptions: { perdure = {}, ...providerOptions } = {}, ...message } of stored) {
    const annotation: Annotation = perdure
    for (const [own, id] of Object.entries(annotation.providerIds ?? {})) providerIds.set(own, id)
    messages = applyAnnotation(messages, { refused: annotation.refused })
    if (annotation.areItemsForgotten) forgottenBefore = messages.length
    messages.push({ ...message, ...(Object.keys(providerOptions).length > 0 && { providerOptions }) })
  }
  // The item ids are removed in one pass, since every response has that annotation if the provider stores nothing.
  const forgotten = withoutItemIds(messages.slice(0, forgottenBefore))
  return { messages: [...forgotten, ...messages.slice(forgottenBefore)], providerIds }
}

/**
 * Leaves out of the messages what an annotation says was refused.
 * @param messages the messages before the response that has the annotation
 */
export function applyAnnotation(
  messages: ModelMessage[],
  { areItemsForgotten, refused }: Annotation,
): ModelMessage[] {
  let sent = messages
  if (refused !== undefined) {
    const left = new Set(findUnanswered(messages).slice(-refused))
    sent = messages.flatMap(message => (left.has(message) ? withoutRefusedContent(message) : message))
  }
  return areItemsForgotten ? withoutItemIds(sent) : sent
}
