/**
 * A service on the virtual clock, with its daily traffic. Every type has `keep` or `retainMs`, and the traffic plants
 * markers: texts that must be gone from the files once their limit has passed.
 */
import { typeOf } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { AnyDefinition } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { Random } from '#test/simulation/random.ts'
import { type Code, DAY, definitionsOf, FIRST_CODE, type Keep, type Types } from './service.ts'
import { Witness } from './witness.ts'

/** These actors get traffic throughout the life. */
export const BUSY = ['device/busy', 'tally/busy', 'loop/busy', 'agent/busy']
/** These get traffic in the first quarter of the life, and afterwards only by an incident. */
export const IDLE = ['device/idle', 'tally/idle', 'loop/idle', 'agent/idle']

/** Consecutive seeds take these in turn. */
const KEEPS: readonly Keep[] = [
  { entries: 5, ms: 14 * DAY },
  { ms: 14 * DAY },
  { entries: 24 },
  { entries: 72, ms: 7 * DAY },
]
export const SWEEP_MS = 2 * DAY
const BEYOND_SLACK = /stays longer than its 'keep' allows/

/** Where a marker was planted. It may stay for as long as the actor's history has the entry `seq`. */
export interface Marker {
  readonly address: string
  readonly day: number
  seq: number
}

export class Life implements AsyncDisposable {
  readonly random: Random
  readonly keep: Keep
  readonly runtime: VirtualTimeRuntime
  readonly witness: Witness
  readonly outside = { isDown: false }
  /** The broken promises. */
  readonly findings: string[] = []
  /** The code of each deploy so far. */
  readonly releases: Code[] = [FIRST_CODE]
  /** By their numbers. */
  readonly markers: Marker[] = []
  /** The types of which the log has said that a history exceeds the slack. */
  readonly warnedTypes = new Set<string>()
  types: Types
  day = 0
  /** The messages that the running incident may log. */
  #earned: RegExp | undefined
  #photo: Marker | undefined

  constructor(seed: number) {
    this.random = new Random(seed, 'life')
    this.keep = KEEPS[seed % KEEPS.length]!
    this.witness = new Witness(this.keep)
    this.types = definitionsOf(FIRST_CODE, this.keep, this.outside)
    const note = this.#noteLogged.bind(this)
    // The longer intervals between sweeps and between compactions only make the life faster.
    const limits = { retentionSweepMs: SWEEP_MS, retentionEraseMs: 28 * DAY }
    this.runtime = new VirtualTimeRuntime({
      actors: Object.values(this.types),
      logger: { warn: note, error: note },
      limits,
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.witness[Symbol.dispose]()
    await this.runtime.stop()
  }

  get code(): Code {
    return this.releases.at(-1)!
  }

  get journal() {
    return this.runtime.engine.shard.journal
  }

  actor(address: string) {
    const [type, key] = address.split('/') as [keyof Types, string]
    return this.runtime.actor(this.types[type] as AnyDefinition, key)
  }

  historyOf(address: string): readonly JournalEntry[] {
    return this.journal.entries(address, 0, 10_000)
  }

  lastSeqOf(address: string): number {
    return this.journal.read(address)?.record.seq ?? 0
  }

  async deploy(code: Code): Promise<void> {
    this.witness.hasUnseenEdit ||= code.constant !== this.code.constant
    this.releases.push(code)
    this.types = definitionsOf(code, this.keep, this.outside)
    await this.runtime.deploy({ actors: Object.values(this.types) })
  }

  /** Runs an incident, during which the log may have messages that match `earned`. */
  async earning(earned: RegExp, incident: () => Promise<unknown>): Promise<void> {
    this.#earned = earned
    await incident().finally(() => (this.#earned = undefined))
  }

  /** Sends an actor its usual event. An agent's message has no marker, since messages stay in its state. */
  async poke(address: string): Promise<void> {
    if (typeOf(address) === 'agent') await this.actor(address).send({ type: 'MESSAGE', message: 'Hello.' })
    else await this.#planting(address, note => this.actor(address).send({ type: 'PING', note }))
  }

  async begin(): Promise<void> {
    await this.runtime.schedule('daily', {
      cron: '@daily',
      start: this.types.report,
      missed: 'last',
      input: {},
    })
    await this.#mailer()
    await this.actor('device/busy').send({ type: 'MANUAL', file: new Blob(['the manual']) })
  }

  async passWeek(addresses: readonly string[]): Promise<void> {
    await this.#replacePhoto()
    for (let weekday = 0; weekday < 7; weekday++, this.day++) {
      const isThirdDay = weekday % 3 === 0
      for (const address of addresses) if (typeOf(address) !== 'agent' || isThirdDay) await this.poke(address)
      const order = `order/o-${this.day}`
      if (isThirdDay)
        await this.#planting(order, note => this.actor(order).start({ note, invoice: new Blob([note]) }))
      await this.runtime.advance(weekday === 6 ? DAY - 1_000 : DAY)
    }
    // The consumer runs only briefly, since its polling would cost more than all the rest.
    const consumer = (await this.#mailer()).consume(async () => {})
    await this.runtime.advance(1_000)
    await consumer.stop()
  }

  /** Whether the history exceeds `keep` by more than the slack that docs/operate/retention.md states. */
  isBeyondSlack(address: string, graceMs = 0): boolean {
    const { entries = 1, ms = 0 } = this.keep
    const until = this.runtime.clock.now() - ms - Math.max(ms / 4, 3_600_000) - graceMs
    const overdue = this.historyOf(address)
      .slice(0, -entries)
      .filter(({ at }) => at <= until)
    const kilobytes = this.journal.read(address)!.record.state.length / 1024
    return overdue.length > Math.max(16, 2 * Math.ceil(entries / 8), kilobytes > 8 ? 4 * kilobytes : 0)
  }

  #mailer() {
    return this.runtime.consumerGroup('mailer', this.types.order, { events: ['shipped'] })
  }

  /** A photo stays in the state until the next one replaces it, so its marker belongs to that later entry. */
  async #replacePhoto(): Promise<void> {
    const address = 'device/busy'
    const photo = await this.#planting(address, note =>
      this.actor(address).send({ type: 'PHOTO', file: new Blob([note]) }),
    )
    if (this.#photo !== undefined) this.#photo.seq = photo.seq
    photo.seq = Number.POSITIVE_INFINITY
    this.#photo = photo
  }

  async #planting(address: string, plant: (text: string) => Promise<unknown>): Promise<Marker> {
    const marker = { address, day: this.day, seq: 0 }
    await plant(`MARK-${this.markers.push(marker) - 1}-`)
    marker.seq = this.lastSeqOf(address)
    return marker
  }

  #noteLogged(fields: object, message: string): void {
    const { actor } = fields as { actor: string }
    if (BEYOND_SLACK.test(message) && this.isBeyondSlack(actor)) this.warnedTypes.add(typeOf(actor))
    else if (!this.#earned?.test(message)) this.findings.push(`on day ${this.day}, the log says: ${message}`)
  }
}
