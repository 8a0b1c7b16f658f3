/**
 * The provider of a generated chat: its rules, its troubles, and a model that acts only on what is in its request.
 *
 * Each text has a mark with a number: U7 is the customer's, S8 the staff's, and A9 the model's. The customer asks for a
 * call with `want_refund_7`, and that call's input has `job_refund_7`.
 */
import { type Answer, type ChatRequest, callsTools, says, status } from '#examples/agents/model-server.ts'
import { claudeRefuses, claudeSends, FILTERED, formProblem } from '#test/support/provider-rules.ts'
import type { Setup } from './life.ts'

const NARROW_CHARS = 6_000
const REQUESTS_MAX = 1_000

export const TROUBLES = {
  outage: Array(2).fill(status(503, {}, 'Overloaded')),
  'long-outage': Array(12).fill(status(503, {}, 'Overloaded')),
  'wrong-key': [status(401, {}, 'Unauthorized'), status(400, {}, 'API key not valid.')],
  'no-credit': Array(3).fill(status(400, {}, 'Your credit balance is too low')),
  // Nothing in these errors says that they will pass.
  passing: [status(400, {}, 'No models provided')],
  'long-passing': Array(7).fill(status(400, {}, 'No models provided')),
  'passing-limit': Array(3).fill(status(400, {}, 'prompt is too long')),
}

/** The error of a refund that was paid. The model then makes the same call again. */
export const LOST_REPLY = 'the reply was lost'

export const found = (text: string, pattern: RegExp) => [...new Set(text.match(pattern) ?? [])]

interface Observer {
  trace(line: string): void
  /** Gets each request of the support agent that has passed the rules, before the model responds. */
  onAccepted(prompt: string): Promise<void>
  onTrouble(): Promise<void>
}

export class Provider {
  /** The responses to the next requests, whatever those contain. */
  troubles: Answer[] = []
  /** Where the model will next write something that the filter refuses when it is sent back. */
  readonly slips = new Set<string>()
  refusesSummaries = false
  requests = 0
  lastRefusal = 'nothing was refused'
  /** A refund that the model repeats has the same input. */
  readonly #notes = new Map<string, string>()
  readonly #setup: Setup
  readonly #observer: Observer

  constructor(setup: Setup, observer: Observer) {
    this.#setup = setup
    this.#observer = observer
  }

  readonly script =
    (request: ChatRequest): Answer =>
    async response => {
      if (this.troubles.length > 0) await this.#observer.onTrouble()
      return (this.#refusalOf(request) ?? (await this.#respond(request)))(response, request)
    }

  #refusalOf(request: ChatRequest): Answer | undefined {
    const { provider, window } = this.#setup
    const prompt = JSON.stringify(request.messages)
    const refuse = (why: string, answer = status(400, {}, why)) => {
      this.lastRefusal = why
      this.#observer.trace(`  refused: ${why}`)
      return answer
    }
    if (++this.requests > REQUESTS_MAX) return refuse('endless requests', status(401))
    if (this.troubles.length > 0) return refuse('trouble', this.troubles.shift())
    const problem = formProblem(provider, request)
    if (problem !== undefined) return refuse(problem)
    if (window.startsWith('narrow') && prompt.length > NARROW_CHARS) return refuse('prompt is too long')
    const filtered = provider === 'claude' ? claudeRefuses : FILTERED
    if (prompt.includes('POISON')) return refuse(found(prompt, /POISON_[a-z]+/g).join(), filtered)
    return request.tools === undefined && this.refusesSummaries ? refuse('the summary', filtered) : undefined
  }

  async #respond({ messages, tools }: ChatRequest): Promise<Answer> {
    const prompt = JSON.stringify(messages)
    this.#observer.trace(`  accepted: ${prompt.replaceAll(' and so on', '')}`)
    if (tools === undefined)
      return this.#say(
        `So far: ${found(prompt, /job_refund_\d+|\bS\d+\b/g).join(', ')}.${this.#slip('summary')}`,
      )
    const isLost = JSON.stringify(messages.at(-1)).includes(LOST_REPLY)
    if (!JSON.stringify(tools).includes('lookup'))
      return this.#respondAsSubAgent(prompt, messages.length === 1 || isLost)
    await this.#observer.onAccepted(prompt)
    if (isLost) return this.#call('refund', JSON.stringify(messages.at(-1)).match(/job_\w+/)![0])
    const job = this.#nextJob(prompt)
    if (job !== undefined) return this.#call(this.#toolFor(job), job)
    return this.#say(`A${this.requests} for ${prompt.match(/\bU\d+\b/g)?.at(-1)}${this.#slip('text')}`)
  }

  #respondAsSubAgent(prompt: string, mustRefund: boolean): Answer {
    return mustRefund ? this.#call('refund', prompt.match(/job_\w+/)![0]) : this.#say('I have finished.')
  }

  /** The model makes each call that the customer wants, unless it sees that it has made that call, or may have. */
  #nextJob(prompt: string): string | undefined {
    const jobs = found(prompt, /want_\w+/g).map(wish => wish.replace('want_', 'job_'))
    return jobs.find(job => {
      const withoutInput = new RegExp(`${this.#toolFor(job)} \\(input left out\\): (done|may have run)`)
      const outcomes = prompt.split(new RegExp(`${job}\\b`)).slice(1)
      return (
        !withoutInput.test(prompt) && outcomes.every(after => after.split('job_')[0]!.includes('not run'))
      )
    })
  }

  #toolFor(job: string): string {
    if (job.startsWith('job_lookup')) return 'lookup'
    return this.#setup.subAgent ? 'billing' : 'refund'
  }

  #slip(where: string): string {
    return this.slips.delete(where) ? ` POISON_${where}` : ''
  }

  #say(text: string): Answer {
    return this.#setup.provider === 'claude' ? claudeSends({ type: 'text', id: 'text', text }) : says(text)
  }

  #call(name: string, job: string): Answer {
    const note = this.#notes.get(name + job) ?? `${name === 'refund' ? 'SECRET' : ''}${this.#slip('input')}`
    if (name === 'refund') this.#notes.set(name + job, note)
    const input = { job, note }
    if (this.#setup.provider !== 'claude') return callsTools([name, input])
    return claudeSends({ type: 'call', id: `toolu_${this.requests}`, name, input })
  }
}
