/**
 * A hotel whose bookings come from a stream, with its gateway and its own records, which outlast the runtime's disk.
 */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { assign, setup } from 'xstate'
import { streamSource } from '#runtime/addons/source/index.ts'
import { activity, defineMachine, NonRetryableError, type Runtime } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { BackupFixture, report } from '#test/support/bank.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { root } from '#test/support/root.ts'
import { rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { until } from '#test/support/until.ts'

type Event = { type: 'CONFIRM' | 'CANCEL' | 'DISCOUNT' }
type Payment = { guest: string; cents: number }
type Call = 'charge' | 'discount' | 'refund'
type Message = { guest: string; type: 'BOOK' | Event['type']; id?: string; holdMs: number }
export type Fact =
  | ({ kind: 'message'; sequence: number } & Message)
  | ({ kind: 'call'; call: Call } & Payment)
  | { kind: 'deadline'; guest: string }
  | { kind: 'deploy'; guest?: undefined }

const DAY_MS = 86_400_000
export const isDeclined = (guest: string) => guest === 'declined'

function bookingWith(hotel: Hotel, refundShare: number, followsChecklist: boolean) {
  const gateway = (call: Call) =>
    activity<number, Payment>(({ input, idempotencyKey }) => hotel.pay(call, input, idempotencyKey))
  const machine = setup({
    types: {
      input: {} as Message,
      context: {} as { guest: string; holdMs: number; paid: number },
      events: {} as Event,
    },
    actors: { charge: gateway('charge'), discount: gateway('discount'), refund: gateway('refund') },
    actions: { record: assign({ paid: ({ context }, cents: number) => context.paid + cents }) },
    delays: { hold: ({ context }) => context.holdMs },
  })
  const paying = (src: Call, cents: (paid: number) => number, target: string) =>
    ({
      id: src,
      src,
      input: ({ context }: { context: { guest: string; paid: number } }) => ({
        guest: context.guest,
        cents: cents(context.paid),
      }),
      onDone: {
        target,
        actions: { type: 'record', params: ({ event }: { event: { output: number } }) => event.output },
      },
      onError: 'declined',
    }) as const
  return defineMachine({
    version: '1',
    ...(followsChecklist && { defer: ['CONFIRM', 'CANCEL', 'DISCOUNT'] }),
    machine: machine.createMachine({
      id: 'booking',
      context: ({ input: { guest, holdMs } }) => ({ guest, holdMs, paid: 0 }),
      initial: 'charging',
      states: {
        charging: { invoke: paying('charge', () => 10_000, 'held') },
        held: { on: { CONFIRM: 'confirmed', CANCEL: 'refunding' }, after: { hold: 'refunding' } },
        confirmed: { on: { DISCOUNT: 'discounting', CANCEL: 'refunding' } },
        discounting: { invoke: paying('discount', () => -1_000, 'confirmed') },
        refunding: { invoke: paying('refund', paid => -Math.round(paid * refundShare), 'refunded') },
        refunded: { type: 'final' },
        declined: { type: 'final' },
      },
    }),
  })
}

export class Hotel {
  /** What has happened since the backup, in order. */
  readonly facts: Fact[] = []
  /** The gateway's payments by idempotency key. A refund is negative. */
  readonly #ledger = new Map<string, Payment>()
  readonly #followsChecklist: boolean
  readonly #slowAnswers = new Map<string, Promise<void>>()
  #fixture!: BackupFixture
  #servers!: string
  #stream!: Awaited<ReturnType<typeof rawStream>>
  #runtime!: Runtime
  #booking!: ReturnType<typeof bookingWith>
  #ids = 0

  private constructor(followsChecklist: boolean) {
    this.#followsChecklist = followsChecklist
  }

  /** @param followsChecklist whether messages have ids, and the machine defers them */
  static async open(t: TestContext, { followsChecklist }: { followsChecklist: boolean }): Promise<Hotel> {
    const hotel = new Hotel(followsChecklist)
    hotel.#fixture = await BackupFixture.open(t, [])
    hotel.#servers = (await serverFor(t)).url
    hotel.#stream = await rawStream(t, hotel.#servers)
    return hotel
  }

  async deploy(refundShare: number): Promise<void> {
    await this.#fixture.stopAll()
    const booking = bookingWith(this, refundShare, this.#followsChecklist)
    const source = streamSource({
      name: 'bookings',
      servers: this.#servers,
      stream: 'ORDERS',
      route(raw, to) {
        const message = raw.json<Message>()
        const { guest, type, id } = message
        if (type === 'BOOK') to.actor(booking, guest).start(message, { id })
        else to.actor(booking, guest).send({ type }, { id })
      },
    })
    this.#booking = booking
    this.#runtime = await this.#fixture.start('data', { actors: [booking], sources: [source] })
    this.facts.push({ kind: 'deploy' })
  }

  async pay(call: Call, payment: Payment, key: string): Promise<number> {
    await this.#slowAnswers.get(payment.guest)
    if (!this.#ledger.has(key)) this.facts.push({ kind: 'call', call, ...payment })
    if (isDeclined(payment.guest)) throw new NonRetryableError('the card was declined')
    if (!this.#ledger.has(key)) this.#ledger.set(key, payment)
    return this.#ledger.get(key)!.cents
  }

  /** The gateway does not answer for that guest until the result is called. */
  delayAnswers(guest: string): () => void {
    let answer!: () => void
    this.#slowAnswers.set(
      guest,
      new Promise(resolve => {
        answer = resolve
      }),
    )
    return answer
  }

  booking(guest: string) {
    return this.#runtime.actor(this.#booking, guest)
  }

  async publish(guest: string, type: Message['type'], holdMs = DAY_MS): Promise<void> {
    const message = { guest, type, holdMs, ...(this.#followsChecklist && { id: `m-${++this.#ids}` }) }
    const fact = { kind: 'message' as const, sequence: 0, ...message }
    this.facts.push(fact)
    fact.sequence = await this.#stream.publish([JSON.stringify(message)])
  }

  /** Publishes each message once the booking has dealt with the one before, as when hours lie between them. */
  async play(guest: string, ...types: Message['type'][]): Promise<void> {
    for (const type of types) {
      const seq = await this.seqOf(guest)
      await this.publish(guest, type)
      await until(async () => (await this.seqOf(guest)) > seq || undefined)
      await this.untilIdle(guest)
    }
  }

  async seqOf(guest: string): Promise<number> {
    return (await this.booking(guest).getSnapshot())?.seq ?? 0
  }

  untilIdle(guest: string) {
    return until(async () => (await this.booking(guest).pending()).length === 0 || undefined)
  }

  /** Two clicks, of which the second arrives while the gateway pays the first. */
  async clickTwice(guest: string): Promise<void> {
    const [answer, seq] = [this.delayAnswers(guest), await this.seqOf(guest)]
    await Promise.all([this.publish(guest, 'DISCOUNT'), this.publish(guest, 'DISCOUNT')])
    await until(async () => (await this.seqOf(guest)) === seq + 2 || undefined)
    answer()
    await this.untilIdle(guest)
  }

  /** A booking that its deadline refunds, and that the guest confirms too late. */
  async missDeadline(guest: string): Promise<void> {
    await this.publish(guest, 'BOOK', 1)
    await until(() => this.booking(guest).waitFor('refunded'))
    this.facts.splice(
      this.facts.findLastIndex(fact => fact.guest === guest),
      0,
      { kind: 'deadline', guest },
    )
    await this.publish(guest, 'CONFIRM')
  }

  async backUp(): Promise<void> {
    await this.run('backup', this.#fixture.path('backup'))
    this.facts.length = 0
  }

  /** Returns what the backup lacks. */
  async loseDisk(): Promise<Fact[]> {
    await this.#fixture.stopAll()
    rmSync(this.#fixture.path('data'), { recursive: true })
    return [...this.facts]
  }

  restorePaused() {
    return report('restore', this.#fixture.path('backup'), this.#fixture.path('data'), '--paused')
  }

  /** Runs the command line, which must succeed. */
  async run(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await perdure(this.#fixture.path('data'), ...words)
    assert.equal(code, 0, `perdure ${words.join(' ')}: ${stdout}${stderr}`)
    return stdout
  }

  sendByHand({ guest, type, id, holdMs }: Message) {
    const booking = this.booking(guest)
    return type === 'BOOK'
      ? booking.start({ guest, type, holdMs, ...(id && { id }) }, { id })
      : booking.send({ type }, { id })
  }

  /** @param expected for each guest, the booking's state and every payment that the gateway has made */
  async assertMatchesLedger(expected: Record<string, [state: string, ...cents: number[]]>): Promise<void> {
    await sourceIs(this.#runtime, {
      sequence: this.facts.findLast(fact => fact.kind === 'message')!.sequence,
    })
    const found: typeof expected = {}
    for (const guest of Object.keys(expected)) {
      await this.untilIdle(guest)
      const { value, context } = (await this.booking(guest).getSnapshot())!
      const payments = [...this.#ledger.values()].flatMap(payment =>
        payment.guest === guest ? payment.cents : [],
      )
      assert.equal(
        context.paid,
        payments.reduce((sum, cents) => sum + cents, 0),
        `what ${guest} has paid`,
      )
      found[guest] = [value, ...payments]
    }
    assert.deepEqual(found, expected)
  }
}

/**
 * Takes the numbered steps of a section of the recovery page. It fails if the page has other steps, or another order.
 */
export async function followPage(heading: string, steps: Record<string, () => unknown>): Promise<void> {
  const page = readFileSync(join(root, 'docs/operate/recovery.md'), 'utf8')
  const section = page.split(/^#+ /m).find(text => text.startsWith(heading)) ?? ''
  assert.deepEqual(
    [...section.matchAll(/^\d+\. \*\*(.+?)\.?\*\*/gm)].map(([, title]) => title),
    Object.keys(steps),
  )
  for (const step of Object.values(steps)) await step()
}
