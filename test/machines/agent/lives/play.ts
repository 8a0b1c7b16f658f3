/** Plays the life of a chat on the virtual clock, through the chat's route and the providers' real packages. */
import { type LanguageModel, tool, type UIMessage } from 'ai'
import { z } from 'zod'
import { chatResponse, defineAgent, type MessageMode } from '#machines/agent/index.ts'
import type { AgentData } from '#machines/agent/state.ts'
import { agentFixture, type TestSettings } from '#test/support/agent-fixture.ts'
import { FORMATS } from '#test/support/provider-formats.ts'
import type { Act, Life, Setup } from './life.ts'
import { Knowledge, type Property } from './properties.ts'
import { LOST_REPLY, Provider, TROUBLES } from './provider.ts'

const ROUTE = 'http://127.0.0.1/chat'
const MIXED_MODES = ['steer', 'queue', undefined, 'steer', undefined] as const
const MEDIA_TYPES: Record<string, string> = { photo: 'image/png', heic: 'image/heic' }
/** A slow model or tool is held while this many acts happen. */
const HELD_ACTS = 2
/** One of this many harmless messages must get an answer. */
const TRIES = 3

const filler = (chars: number) => ' and so on'.repeat(chars / 10)
const markOf = (message: UIMessage) => JSON.stringify(message.parts).match(/[US]\d+/)![0]

interface Verdict {
  /** For each property that the life has broken, how it first did. */
  readonly failures: Map<Property, string>
  readonly exemptions: Set<string>
  readonly requests: number
}

export async function playLife({ setup, acts }: Life, trace = (_line: string) => {}): Promise<Verdict> {
  const stage = new Stage(setup, trace)
  const log = (fields: object, message: string) => trace(`  log: ${message} ${Object(fields).reason ?? ''}`)
  await using fixture = await agentFixture(stage.provider.script, stage.settings, {
    logger: { warn: log, error: log },
  })
  await stage.play(fixture, acts)
  return {
    failures: stage.failures,
    exemptions: stage.knowledge.exemptions,
    requests: stage.provider.requests,
  }
}

class Stage {
  readonly failures = new Map<Property, string>()
  readonly provider: Provider
  readonly knowledge: Knowledge
  readonly #setup: Setup
  readonly #trace: (line: string) => void
  #fixture!: Awaited<ReturnType<typeof agentFixture>>
  readonly #written: UIMessage[] = []
  /** The ids of the calls that have refunded each order. */
  readonly #refunds = new Map<string, Set<string>>()
  /** The lookups whose result the filter refuses. */
  readonly #refusedLookups = new Set<string>()
  readonly #streams: Promise<void>[] = []
  readonly #closing = new AbortController()
  #time = 0
  #lastOrder: string | undefined
  #slow: string | undefined
  #losesReply = false
  #held: { release(): void; actsLeft: number } | undefined
  #onHeld = () => {}
  #advancing: Promise<unknown> = Promise.resolve()

  constructor(setup: Setup, trace: (line: string) => void) {
    this.#setup = setup
    this.#trace = trace
    this.knowledge = new Knowledge(setup, this.#fail)
    const onAccepted = async (prompt: string) => {
      this.knowledge.check(prompt, (await this.#data())!)
      await this.#mayHold('model')
    }
    const onTrouble = async () => this.knowledge.noteTrouble((await this.#data())!)
    this.provider = new Provider(setup, { trace, onAccepted, onTrouble })
  }

  readonly #fail = (property: Property, how: string) => {
    this.#trace(`  FAILS ${property}: ${how}`)
    if (!this.failures.has(property)) this.failures.set(property, how)
  }

  readonly settings = (compatible: LanguageModel, url: string): TestSettings & { model: LanguageModel } => {
    const { provider, window, approval, subAgent } = this.#setup
    const inputSchema = z.object({ job: z.string(), note: z.string() })
    const refund = tool({ inputSchema, execute: ({ job }, { toolCallId }) => this.#refund(job, toolCallId) })
    const lookup = tool({ inputSchema, execute: ({ job }) => this.#lookUp(job) })
    const model = provider === 'claude' ? FORMATS.anthropic.model(url) : compatible
    const refunding = {
      approvalMs: 12 * 3_600_000,
      ...(approval && { toolApproval: { refund: 'user-approval' as const } }),
    }
    const shared = {
      model,
      summarize: window.endsWith('summaries'),
      ...((window === 'slides' || window === 'summaries') && { historyTokens: 400 }),
    }
    if (!subAgent) return { ...shared, ...refunding, tools: { lookup, refund } }
    const billing = defineAgent({ type: 'billing', version: '1', model, ...refunding, tools: { refund } })
    return { ...shared, tools: { lookup, billing: tool({ inputSchema }) }, actors: { billing } }
  }

  async #refund(job: string, toolCallId: string): Promise<string> {
    this.#refunds.set(job, new Set(this.#refunds.get(job)).add(toolCallId))
    if (this.#refunds.get(job)!.size > 1) this.#fail('once', 'an order was refunded twice')
    await this.#mayHold('tool')
    if (!this.#losesReply) return 'paid SECRET'
    this.#losesReply = false
    throw new Error(`SECRET: ${LOST_REPLY} for ${job}`)
  }

  async #lookUp(job: string): Promise<string> {
    await this.#mayHold('tool')
    if (job.includes('fails')) throw new Error('the warehouse is offline')
    if (job.includes('poison')) this.#refusedLookups.add(job)
    return job.includes('poison') ? 'POISON_result' : `shipped${filler(job.includes('huge') ? 8_000 : 0)}`
  }

  async play(fixture: Awaited<ReturnType<typeof agentFixture>>, acts: readonly Act[]): Promise<void> {
    this.#fixture = fixture
    for (const act of acts) {
      this.#trace(act)
      await this.#perform(act)
      if (this.#held !== undefined && --this.#held.actsLeft === 0) this.#release()
      await this.#settle()
    }
    this.#slow = undefined
    this.provider.troubles = []
    this.provider.slips.clear()
    this.#release()
    await this.#decideAll()
    if (!(await this.#getsAnswer())) this.#fail('answers', this.provider.lastRefusal)
    await this.#send({ type: 'STOP' })
    if ((await fixture.actor.getSnapshot())?.status !== 'active') this.#fail('runs', 'the actor has ended')
    this.#closing.abort()
    await Promise.all(this.#streams)
  }

  /**
   * An answer may first serve an earlier request for a lookup, whose result the filter then refuses. Each such lookup
   * costs one message, so it earns one further try.
   */
  async #getsAnswer(): Promise<boolean> {
    const refusedBefore = this.#refusedLookups.size
    for (let tries = 0; tries < TRIES + this.#refusedLookups.size - refusedBefore; tries++) {
      if (tries === TRIES) this.knowledge.exemptions.add('the answers made new calls with refused results')
      this.#trace('a harmless message')
      const mark = await this.#write('hello')
      await this.#decideAll()
      if (new RegExp(`A\\d+ for ${mark}\\b`).test(JSON.stringify(await this.#page()))) return true
    }
    return false
  }

  async #perform(act: Act): Promise<unknown> {
    const [verb, kind = 'hello'] = act.split(':') as [string, string?]
    switch (verb) {
      case 'write':
        return this.#write(kind)
      case 'append':
        return this.#write(kind, 'append')
      case 'reply':
        return this.#reply(kind)
      case 'edit':
      case 'edit-first':
      case 'regenerate':
      case 'resend':
        return this.#postAgain(verb, kind)
      case 'stop':
        return this.#request({ method: 'DELETE' }).then(() => this.#release())
      case 'staff-stop':
        return this.#written.length > 0 && this.#send({ type: 'STOP' }).then(() => this.#release())
      case 'approve':
        return this.#decide(true)
      case 'deny':
        return this.#decide(false, kind === 'poison' ? 'SECRET POISON_reason' : 'SECRET reason')
      case 'burst':
        return this.#burst()
      case 'crash':
        return Promise.all([this.#fixture.runtime.crash(), this.#release()])
      case 'wait':
        this.#release()
        return this.#settle(kind as '1m' | '1d')
      default:
        return this.#prepareTrouble(verb, kind)
    }
  }

  #prepareTrouble(verb: string, kind: string): void {
    if (verb === 'slow') this.#slow = kind
    if (verb === 'lose-reply') this.#losesReply = true
    if (verb === 'provider') this.provider.troubles = [...TROUBLES[kind as keyof typeof TROUBLES]]
    if (verb === 'slip') this.provider.slips.add(kind)
    if (verb === 'refuse-summaries') this.provider.refusesSummaries = true
  }

  #message(role: 'user' | 'assistant', kind: string, id = `m${this.#time}`): UIMessage {
    const job = `${kind}_${++this.#time}`
    if (kind === 'refund') this.#lastOrder = job
    const words: Record<string, string> = {
      poison: `POISON_${role}`,
      long: filler(1_200),
      huge: filler(8_000),
      // A window that forgets by design cannot recognize a request that the customer makes again.
      remind: this.knowledge.remembers && this.#lastOrder ? `want_${this.#lastOrder}` : '',
    }
    const wish = /^(refund|lookup)/.test(kind) ? `want_${job}` : (words[kind] ?? 'hello')
    const text = `${role === 'user' ? 'U' : 'S'}${this.#time} ${wish}`
    const mediaType = MEDIA_TYPES[kind]
    const files = mediaType
      ? [{ type: 'file' as const, mediaType, url: `data:${mediaType};base64,AAAAAAAA` }]
      : []
    return { id, role, parts: [{ type: 'text', text }, ...files] }
  }

  async #write(kind: string, mode?: MessageMode): Promise<string> {
    const message = this.#message('user', kind)
    if (await this.#post({ messages: [message] }, mode)) this.#written.push(message)
    return markOf(message)
  }

  async #reply(kind: string): Promise<void> {
    const message = this.#message('assistant', kind)
    if (await this.#send({ type: 'MESSAGE', mode: 'append', message }))
      this.knowledge.noteReply(markOf(message), kind)
  }

  async #postAgain(verb: string, kind: string): Promise<void> {
    const shown = (await this.#page()).map(message => message.id)
    const target = this.#written.filter(({ id }) => shown.includes(id)).at(verb === 'edit-first' ? 0 : -1)
    if (target === undefined) return
    if (verb === 'resend') return void (await this.#post({ messages: [target] }))
    if (verb === 'regenerate') await this.#post({ messages: [target], trigger: 'regenerate-message' })
    else {
      const edited = this.#message('user', kind, target.id)
      if (await this.#post({ messages: [edited], messageId: edited.id })) Object.assign(target, edited)
    }
    this.#release()
  }

  /** Writes more messages than the queue takes, if an answer is in progress. */
  async #burst(): Promise<void> {
    if (this.#held === undefined && !(await this.#data())?.waiting.length) return
    for (let count = 0; count < 101; count++) await this.#write('hello', 'append')
  }

  async #decide(approved: boolean, reason?: string): Promise<boolean> {
    const [call] = (await this.#data())?.waiting ?? []
    return (
      call !== undefined &&
      this.#send({ type: 'TOOL_APPROVAL', toolCallId: call.toolCallId, approved, reason })
    )
  }

  async #decideAll(): Promise<void> {
    do await this.#settle('1h')
    while (await this.#decide(true))
  }

  /** The agent may refuse an event, but not because it is suspended. */
  async #send(event: object): Promise<boolean> {
    try {
      return (await this.#fixture.actor.ask(event as never)).handled
    } catch (error) {
      if (Object(error).code !== 'Overloaded') this.#fail('runs', String(error))
      return false
    }
  }

  #post(body: object, mode?: MessageMode): Promise<boolean> {
    return this.#request({ method: 'POST', body: JSON.stringify(body) }, mode)
  }

  async #request(init: RequestInit, mode = this.#mode): Promise<boolean> {
    const request = new Request(ROUTE, { ...init, signal: this.#closing.signal })
    const response = await chatResponse(this.#fixture.actor, request, { publicTools: [], mode })
    if (!response.ok) this.#trace(`  status ${response.status}`)
    this.#streams.push(response.text().then(text => this.#checkPrivacy(text)))
    return response.ok
  }

  get #mode(): MessageMode | undefined {
    const { mode } = this.#setup
    if (mode === 'mixed') return MIXED_MODES[this.#time % MIXED_MODES.length]
    return mode === 'none' ? undefined : mode
  }

  async #page(): Promise<UIMessage[]> {
    const request = new Request(`${ROUTE}?messages`)
    const response = await chatResponse(this.#fixture.actor, request, { publicTools: [] })
    const messages = (await response.json()) as UIMessage[]
    this.#checkPrivacy(JSON.stringify(messages))
    return messages
  }

  #checkPrivacy(received: string): void {
    if (received.includes('SECRET')) this.#fail('private', 'the page got a part of a private call')
  }

  async #data(): Promise<AgentData | undefined> {
    return (await this.#fixture.actor.getSnapshot())?.context as AgentData | undefined
  }

  async #mayHold(what: string): Promise<void> {
    if (this.#slow !== what) return
    this.#slow = undefined
    await new Promise<void>(release => {
      this.#held = { release, actsLeft: HELD_ACTS }
      this.#onHeld()
    })
  }

  #release(): void {
    this.#held?.release()
    this.#held = undefined
  }

  /** Lets all work finish, or reach the call that is held. */
  async #settle(time: '0s' | '1m' | '1h' | '1d' = '0s'): Promise<void> {
    if (this.#held !== undefined) return
    const isHeld = new Promise<void>(resolve => {
      this.#onHeld = resolve
    })
    this.#advancing = this.#advancing.then(() => this.#fixture.runtime.advance(time))
    await Promise.race([this.#advancing, isHeld])
  }
}
