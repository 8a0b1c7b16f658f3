/** Generates the bank's payments and its troubles from a seed. */
import { Random } from '#test/simulation/random.ts'
import { type Credit, type Payment, RELIABLE, type Receiver } from './actors.ts'
import type { Host } from './hosts.ts'

type Kind = readonly [Payment['from'], Payment['by'], readonly Receiver[], Payment['type']?]

/** A jar has a bug for some time, and an escrow ends. */
const ANY: readonly Receiver[] = [...RELIABLE, 'jar', 'escrow']
/** A `sendTo` that finds its receiver ended is only counted, so none goes to an escrow. */
const PLAIN: readonly Kind[] = [
  ['payer', 'message', [...RELIABLE, 'jar']],
  ['payer', 'ask', RELIABLE],
  ['payer', 'ask', ANY],
  ['till', 'ask', ['wallet']],
  ['till', 'late', RELIABLE],
  ...(['message', 'child', 'start'] as const).map((by): Kind => ['sender', by, ANY]),
]
const ALL: readonly Kind[] = [
  ...PLAIN,
  ...(['undo', 'retry'] as const).map((by): Kind => ['sender', by, ANY]),
  ['sender', 'message', ['wallet'], 'tip'],
  ['terminal', 'message', ['wallet']],
  ['rental', 'early', ['wallet']],
  ['rental', 'late', ['wallet']],
  ['client', 'message', ['lane']],
  ['client', 'message', ['lane']],
]
const PAYMENTS_OF_A_ROUND = 20
/** Longer than the default timeout of an ask. */
const DOWNTIME_MS = 31_000

export class Business {
  readonly payments: Payment[] = []
  readonly #host: Host
  readonly #random: Random

  constructor(host: Host, seed: number) {
    this.#host = host
    this.#random = new Random(seed, 'bank')
  }

  /** Payments that need no outage or edit. */
  plainRound(): Promise<unknown> {
    return this.#round(PLAIN)
  }

  /** The rounds have a bug and its fix, a moved `sends` and its patch, an outage, a downtime, bursts and kills. */
  async troubledRounds(rounds: number): Promise<void> {
    const [host, random] = [this.#host, this.#random]
    const span = () => {
      const from = random.between(1, rounds - 4)
      return { from, to: from + random.between(1, 2) }
    }
    const [bug, move, outage, downtime] = [span(), span(), span(), span()]
    host.setDown('carrier', true)
    for (let round = 0; round < rounds; round++) {
      const isIn = ({ from, to }: typeof bug) => round >= from && round < to
      host.setDown('archive', isIn(outage))
      await Promise.all([
        // A run that began under the unpatched edit would not fit the patched code.
        this.#round(ALL.filter(([from]) => from !== 'rental' || round <= move.from || round > move.to)),
        round === bug.from + 1 && this.#burst(random.pick(['wallet', 'vault'])),
        round === outage.from && this.#burst('clerk'),
      ])
      const isDowntime = round === downtime.from
      if (!isDowntime) await host.pass(random.between(0, 3))
      const isDeploy = [bug.from, bug.to, move.from, move.to].includes(round)
      if (isDeploy || isDowntime || random.chance(0.2))
        await host.restart(
          {
            hasBug: isIn(bug),
            hasTips: round >= bug.to,
            move: round < move.from ? undefined : isIn(move) ? 'moved' : 'patched',
          },
          isDowntime ? DOWNTIME_MS : undefined,
        )
      await host.pass(random.between(0, 2))
    }
    host.setDown('carrier', false)
  }

  #round(kinds: readonly Kind[]): Promise<unknown> {
    return Promise.all(
      Array.from({ length: PAYMENTS_OF_A_ROUND }, () => this.#begin(this.#draw(this.#random.pick(kinds)))),
    )
  }

  /** More than a suspended account holds, or than fits into the mailbox of a clerk. */
  #burst(to: Receiver): Promise<unknown> {
    const [length, noteLength] = to === 'clerk' ? [130, 12_000] : [300, 0]
    const draw = (kind: Kind, series?: string) =>
      Array.from({ length }, () => this.#draw(kind, { key: 'k0', ticks: 0, noteLength, series }))
    const from = this.#random.pick(['payer', 'sender', 'burst'] as const)
    if (from !== 'burst')
      return Promise.all(
        draw([from, from === 'payer' ? 'ask' : 'message', [to]]).map(one => this.#begin(one)),
      )
    const id = `series-${this.payments.length}`
    return this.#host.client.actor(this.#host.bank.burst, id).start(draw([from, 'message', [to]], id), { id })
  }

  #draw([from, by, receivers, type = 'credit']: Kind, fixed: Partial<Payment> = {}): Payment {
    const random = this.#random
    const to = random.pick(receivers)
    const drawn = {
      cents: random.between(1, 999),
      key: `k${random.between(0, 1)}`,
      ticks: random.between(0, 3),
    }
    this.payments.push({
      id: `${this.payments.length}`,
      from,
      by,
      to,
      type,
      noteLength: 0,
      ...drawn,
      ...fixed,
    })
    return this.payments.at(-1)!
  }

  #begin(payment: Payment): Promise<unknown> {
    const { client, bank } = this.#host
    const { id, cents, from, key } = payment
    if (from !== 'client') return client.actor(bank[from as 'payer'], id).start(payment, { id })
    const jobs: Credit[] = [{ type: 'credit', id, cents }]
    if (this.#random.chance(0.25)) jobs.unshift({ type: 'credit', id: `bad-${id}`, cents: 0, isBad: true })
    return Promise.all(jobs.map(job => client.actor(bank.lane, key).send(job, { id: job.id, start: {} })))
  }
}
