/**
 * What must hold in any life of a chat:
 * - `answers`: afterwards, a harmless message gets a real answer within three tries.
 * - `runs`: nothing suspends or ends the actor.
 * - `knows`: a model call has the staff's earlier replies that fit its window and pass the filter.
 * - `keeps`: while the window has room, the model keeps what the provider has accepted. Only the answer that
 *   has met a passing error may lack something.
 * - `once`: an order is refunded at most once.
 * - `private`: the page gets nothing of a private call.
 */
import { piecesOf } from '#machines/agent/messages.ts'
import type { AgentData } from '#machines/agent/state.ts'
import type { Setup } from './life.ts'
import { found } from './provider.ts'

export type Property = 'answers' | 'runs' | 'knows' | 'keeps' | 'once' | 'private'

/** With `historyTokens` of 400, this many queued replies fit into half of the window. */
const QUEUED_IN_SMALL_WINDOW = 3

const marksIn = (value: unknown, pattern: RegExp) => found(JSON.stringify(value), pattern)

/** Follows what the model is sent. Its comments name the cases in which a text may be missing. */
export class Knowledge {
  /** The cases that have excused a missing text in this life. */
  readonly exemptions = new Set<string>()
  readonly #setup: Setup
  readonly #fail: (property: Property, how: string) => void
  readonly #harmlessReplies = new Set<string>()
  readonly #accepted = new Set<string>()
  #hasRefusedReply = false
  /** The ids of the answers that have met an error which had nothing to do with their requests. */
  readonly #troubledAnswers = new Set<string | undefined>()

  constructor(setup: Setup, fail: (property: Property, how: string) => void) {
    this.#setup = setup
    this.#fail = fail
  }

  /** Without summaries, a small window forgets by design. */
  get remembers(): boolean {
    return this.#setup.window === 'wide' || this.#setup.window.endsWith('summaries')
  }

  noteReply(mark: string, kind: string): void {
    if (kind === 'poison') this.#hasRefusedReply = true
    else if (kind !== 'huge') this.#harmlessReplies.add(mark)
  }

  noteTrouble({ answer }: AgentData): void {
    this.#troubledAnswers.add(answer?.id)
  }

  /** Checks a request that the provider has accepted, given the agent's state at that time. */
  check(prompt: string, data: AgentData): void {
    if (this.#troubledAnswers.has(data.answer?.id)) return
    const sent = found(prompt, /\b[SU]\d+\b|job_refund_\d+/g)
    for (const mark of this.#dueReplies(data).filter(mark => !sent.includes(mark))) {
      if (!this.#mayBeMasked(prompt)) this.#fail('knows', 'a harmless reply is missing')
      this.#harmlessReplies.delete(mark)
    }
    if (this.#setup.window === 'wide') this.#checkKept(prompt, sent, data)
    for (const mark of sent) this.#accepted.add(mark)
  }

  #dueReplies({ messages, queued, archive, window }: AgentData): string[] {
    const isSmall = this.#setup.window === 'slides' || this.#setup.window === 'summaries'
    const replies = (value: unknown) => marksIn(value, /\bS\d+\b/g)
    // A small window forgets by design, and its reduced form may have moved further than the full one.
    const first = Math.max(window?.first ?? 0, window?.reduced?.window.first ?? 0)
    const inWindow = piecesOf(messages).slice(Math.max(0, first - archive.pieces))
    const stored = this.remembers ? [...this.#harmlessReplies] : replies(inWindow)
    const inQueue = replies(queued)
    const fitting = isSmall ? inQueue.slice(-QUEUED_IN_SMALL_WINDOW) : inQueue
    return [...stored.filter(mark => !inQueue.includes(mark)), ...fitting].filter(mark =>
      this.#harmlessReplies.has(mark),
    )
  }

  /**
   * The number of requests is bounded, so the agent cannot always single out a refused reply. It then masks all replies
   * that the provider has never accepted, and tells the model so.
   */
  #mayBeMasked(prompt: string): boolean {
    const masked = prompt.match(/a content filter has refused their text|replied: \(text left out\)/g) ?? []
    const isExcused = this.#hasRefusedReply && masked.length > 1
    if (isExcused) this.exemptions.add('a harmless reply was masked together with a refused one')
    return isExcused
  }

  /**
   * Only a stored response tells the agent that the provider has accepted a message. After a stop or a regeneration,
   * an accepted message may have none, and is then masked like any other unanswered message.
   */
  #excuseUnanswered(sent: string[], messages: AgentData['messages']): void {
    const pieces = piecesOf(messages)
    const lastResponse = pieces.findLastIndex(
      ({ parts }) => parts[0]?.type === 'step-start' && parts.length > 1,
    )
    for (const mark of marksIn(pieces.slice(lastResponse + 1), /\bU\d+\b/g))
      if (!sent.includes(mark) && this.#accepted.delete(mark))
        this.exemptions.add(
          'an accepted message was masked after a stop or a regeneration had left it unanswered',
        )
  }

  #checkKept(prompt: string, sent: string[], { messages }: AgentData): void {
    this.#excuseUnanswered(sent, messages)
    const lost = marksIn(messages, /\bU\d+\b|job_refund_\d+/g).filter(
      mark => this.#accepted.has(mark) && !sent.includes(mark),
    )
    // If the filter refuses the model's own words, only the list of calls is left, perhaps without their inputs.
    const hasOwnPoison = /POISON_(text|input)/.test(JSON.stringify(messages))
    const isExcused = (mark: string) =>
      hasOwnPoison && (mark.startsWith('U') || prompt.includes('(input left out)'))
    if (!lost.every(isExcused)) this.#fail('keeps', 'something that was accepted is left out')
    else if (lost.length > 0) this.exemptions.add("the filter has refused the model's own words")
  }
}
