/** A scripted operator, who sees only the alert, Problems and the gateway's records, and settles only with commands that Perdure prints. */
import assert from 'node:assert/strict'
import { until } from '#test/support/until.ts'
import { perdure } from '../cli/in-process.ts'
import type { Fleet } from './fleet.ts'
import { DECLINED, type Gateway, REFUNDED, UNREACHABLE } from './gateway.ts'

interface Problem {
  readonly id: string
  readonly kind: string
  readonly activity: string
  readonly message?: string
}

export class Operator {
  /** The accepted commands, as `charge done` or `all charge failed`. */
  readonly settled: string[] = []
  readonly #fleet: Pick<Fleet, 'metrics'>
  readonly #gateway: Pick<Gateway, 'recordOf'>
  readonly #place: readonly string[]

  /** @param place the flags that name the runtime */
  constructor(fleet: Fleet, gateway: Gateway, place: readonly string[]) {
    this.#fleet = fleet
    this.#gateway = gateway
    this.#place = place
  }

  /** The condition of `PerdureCallsStuck` in examples/deploy/alerts.yaml. */
  async isAlerted(kind = ''): Promise<boolean> {
    return new RegExp(`^perdure_stuck_calls\\{.*kind="${kind}.*\\} [1-9]`, 'm').test(
      await this.#fleet.metrics(),
    )
  }

  /** What cannot be settled now, as during an attempt, is left for the next visit. */
  async visit(): Promise<void> {
    if (!(await this.isAlerted())) return
    for (const problem of await this.#rows<Problem>('problems', 'list')) {
      const { kind, message = '' } = problem
      assert.match(kind, /retrying|paused/, JSON.stringify(problem))
      if (message.includes(DECLINED)) await this.#settleAll(problem, 'failed')
      else if (message.includes(REFUNDED)) await this.#settleAll(problem, 'done')
      else if (kind === 'paused') await this.#reconcile(problem, message.includes(UNREACHABLE))
    }
  }

  /** The error does not tell whether a call has taken effect. After an outage most have not, and they are repeated together. */
  async #reconcile(problem: Problem, isOutage: boolean): Promise<void> {
    const { id, activity } = problem
    const arrivals: (() => boolean)[] = []
    for (const { address } of await this.#rows<{ address: string }>('problems', 'show', id)) {
      const order = address.replace('checkout/', '')
      const { charges, refunds, requests } = this.#gateway.recordOf(order)
      const isDone = (activity === 'charge' ? charges.length : refunds) > 0
      if (!isDone) arrivals.push(() => this.#gateway.recordOf(order).requests > requests)
      if (isOutage && !isDone) continue
      const result = isDone && activity === 'charge' ? ['--result', `"receipt-${order}"`] : []
      const isSettled = await this.#runPrinted(['why', address], activity, isDone ? 'done' : 'newKey', result)
      assert.ok(isSettled, `the paused call of ${address} could not be settled`)
    }
    if (isOutage) await this.#settleAll(problem, 'newKey')
    await until(() => arrivals.every(hasArrived => hasArrived()) || undefined)
  }

  async #settleAll({ id, activity }: Problem, outcome: string): Promise<void> {
    await this.#runPrinted(['problems', 'show', id], `all ${activity}`, outcome)
  }

  /** Runs the command that `question` prints, with its placeholders filled in. */
  async #runPrinted(
    question: string[],
    what: string,
    outcome: string,
    flags: string[] = [],
  ): Promise<boolean> {
    const { stdout } = await this.#perdure(...question)
    const printed = /perdure (.*settle .* OUTCOME REASON(?: --\w+ [\w.-]+)*)/.exec(stdout)?.[1]
    if (printed === undefined) return false
    const filled: Record<string, string> = { OUTCOME: outcome, REASON: 'checked in the dashboard' }
    const words = printed.split(' ').map(word => filled[word] ?? word.replaceAll("'", ''))
    const { code } = await this.#perdure(...words, ...flags)
    if (code === 0) this.settled.push(`${what} ${outcome}`)
    return code === 0
  }

  async #rows<Row>(...args: string[]): Promise<Row[]> {
    const { code, stdout, stderr } = await this.#perdure(...args, '--json')
    assert.equal(code, 0, stderr)
    return stdout.match(/.+/g)?.map(line => JSON.parse(line)) ?? []
  }

  #perdure(...args: string[]) {
    return perdure(undefined, ...args, ...this.#place)
  }
}
