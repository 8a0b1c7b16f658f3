/**
 * A payroll meets a bank that fails and forgets keys, while an operator settles, cancels, retries, quarantines and restores.
 * The operator reads the bank's records, so no transfer may take effect twice, and none may be attempted once it is settled as done.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { PendingWork, Settlement } from '#runtime/index.ts'
import { Random } from '#test/simulation/random.ts'
import { crashFor } from '#test/support/engine-fixture.ts'
import { stopwatch, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { KEY_LIFE, type Payroll, TRANSFERS } from './actors/payroll.ts'
import type { Bank } from './bank.ts'
import * as operator from './operator.ts'
import type { Scene } from './scene.ts'

/** Longer than `pauseAfterMs`, in virtual and in real time. */
const LONG_MS = { virtual: (KEY_LIFE + 5) * 60_000, real: (KEY_LIFE + 5) * 2 }
const ROUNDS_MAX = 30

export async function playPayroll(scene: Scene, seed: number): Promise<string> {
  await scene.host.awaited(scene.outside.repair(scene.host.client))
  return new PayrollRun(scene, new Random(seed, 'operator')).play(new Random(seed, 'payroll'))
}

class PayrollRun {
  readonly #scene: Scene
  /** The choices that depend on timing have their own numbers, so that a seed fixes the moves. */
  readonly #random: Random
  readonly #bank: Bank
  readonly #key: string
  /** The transfers that were settled as done, with the number of all attempts at that time. */
  readonly #done = new Map<string, number>()
  /** A restored journal cannot know of the transfers that took effect after its backup. */
  readonly #unknown = new Set<string>()
  #isQuarantined = false

  constructor(scene: Scene, random: Random) {
    this.#scene = scene
    this.#random = random
    this.#bank = scene.outside.bank
    this.#key = scene.newId('payroll')
  }

  get #handle() {
    const { client, definitions } = this.#scene.host
    return client.actor(definitions.payroll, this.#key)
  }

  async play(random: Random): Promise<string> {
    const { host } = this.#scene
    const input: Payroll = { refunds: random.chance(0.5), isParallel: random.chance(0.5) }
    this.#bank.fault = random.pick(['down', 'loses its responses', 'hangs', 'calls back late'])
    const lines = [`${this.#key} starts with ${JSON.stringify(input)}, bank: ${this.#bank.fault}`]
    await host.awaited(this.#handle.start(input))
    if (this.#bank.fault === 'hangs') lines.push(`downtime: ${await this.#downtime()}`)
    const moves = {
      settle: async () => this.#settle(this.#random.pick(await this.#handle.pending()), true),
      bank: async () => {
        this.#bank.fault = random.weighted({ none: 1, down: 1, 'loses its responses': 3 })
        return this.#bank.fault
      },
      wait: () => this.#wait(),
      downtime: () => this.#downtime(),
      quarantine: () => this.#quarantine(!this.#isQuarantined),
      cancel: () => this.#outcomeOf(this.#handle.cancel('by the plan')),
      retry: () => this.#outcomeOf(this.#handle.retry()),
      restore: () => this.#restore(),
    }
    const weights = { settle: 7, bank: 2, wait: 3, downtime: 1, quarantine: 2, cancel: 0.7, retry: 3 }
    for (let left = random.between(5, 12); left > 0; left--) {
      if (random.chance(0.8)) await host.settle()
      const move = host.kind === 'directory' && random.chance(0.15) ? 'restore' : random.weighted(weights)
      lines.push(`${move}: ${await moves[move]()}`)
    }
    await this.#finish()
    this.#bank.callbacks.clear()
    await this.#judge(input)
    return lines.join('; ')
  }

  #outcomeOf(request: Promise<unknown>): Promise<string> {
    return operator.outcomeOf(this.#scene, request)
  }

  async #quarantine(isWanted: boolean): Promise<string> {
    this.#isQuarantined = isWanted
    await this.#outcomeOf(isWanted ? this.#handle.quarantine('by the plan') : this.#handle.release())
    return isWanted ? 'begins' : 'ends'
  }

  async #wait(): Promise<string> {
    const { host } = this.#scene
    const forget = this.#bank.expiry()
    if (host.kind !== 'virtual') await delay(LONG_MS.real)
    else await this.#scene.withoutConsumers(() => host.pass(LONG_MS.virtual))
    forget()
    return 'keys expire'
  }

  async #downtime(): Promise<string> {
    const { host } = this.#scene
    await this.#scene.withoutConsumers(async () => {
      if (host.kind !== 'virtual') await this.#wait()
      const forget = this.#bank.expiry()
      const restarted =
        host.kind === 'virtual'
          ? crashFor(host.client as Parameters<typeof crashFor>[0], LONG_MS.virtual)
          : host.crash()
      if (host.kind === 'virtual') forget()
      this.#bank.hangUp()
      await restarted
    })
    return 'keys expire'
  }

  /** The work goes on after the backup, and the keys expire before the restore. */
  async #restore(): Promise<string> {
    const scene = this.#scene
    const known = this.#bank.effects.length
    await operator.backUp(scene)
    await this.#wait()
    await operator.restore(scene, scene.backup!)
    const { effects } = this.#bank
    for (const name of effects) if (effects.indexOf(name) >= known) this.#unknown.add(name)
    // A later restore of that backup would bring this run back without its operator.
    scene.backup = undefined
    return 'done'
  }

  async #settle(call: PendingWork | undefined, mayFail: boolean): Promise<string> {
    if (call === undefined) return 'nothing is pending'
    const { id, task: item, state } = call
    const { effects, attempts, promised } = this.#bank
    const name = `${this.#key} ${id}${item === undefined ? '' : `.${item}`}`
    const choices: Settlement['as'][] = mayFail ? ['done', 'failed'] : ['done']
    // Only the records of a paused call cannot change while the operator reads them.
    if (state === 'paused' && !effects.includes(name)) choices.push('newKey')
    if (state === 'paused' && (!effects.includes(name) || this.#bank.knows(name))) choices.push('sameKey')
    const as = this.#random.pick(choices)
    if (as === 'sameKey') promised.add(name)
    const result = as === 'done' ? { name } : undefined
    const outcome = await this.#outcomeOf(
      this.#handle.settle(id, { as, item, result, reason: 'by the plan' }),
    )
    if (as === 'done' && outcome === 'done') {
      if (!effects.includes(name)) effects.push(name)
      this.#done.set(name, attempts.length)
    }
    return `${state} ${name} as ${as}, ${outcome}`
  }

  /** With a working bank, retries and settlements must bring the run to an end. */
  async #finish(): Promise<void> {
    const { host, findings } = this.#scene
    this.#bank.fault = 'none'
    await this.#quarantine(false)
    const elapsed = stopwatch()
    for (let round = 0; host.kind === 'virtual' ? round < ROUNDS_MAX : elapsed() < TIMEOUT_MS; round++) {
      // Also those of calls that were settled meanwhile.
      for (const [token, result] of this.#bank.callbacks)
        await this.#outcomeOf(host.client.attempt(token).complete(result))
      await host.settle()
      const { status } = Object(await this.#handle.getSnapshot())
      if (status === 'done' || status === 'stopped') return
      if ((await this.#outcomeOf(this.#handle.retry())) === 'NotHandled' && status === 'error') return
      for (const call of await this.#handle.pending())
        if (call.state === 'paused') await this.#settle(call, false)
      await host.pass(5_000)
    }
    findings.push(`promise 4: ${this.#key} does not end: ${JSON.stringify(await this.#handle.pending())}`)
  }

  async #judge({ refunds }: Payroll): Promise<void> {
    const { findings } = this.#scene
    const { effects, attempts } = this.#bank
    const { status, output } = Object(await this.#handle.getSnapshot())
    const names = TRANSFERS.map(name => `${this.#key} ${name}`)
    for (const [index, name] of effects.entries())
      if (name.startsWith(`${this.#key} `) && effects.indexOf(name) < index && !this.#unknown.has(name))
        findings.push(`promise 2: ${name} has taken effect twice`)
    for (const [name, from] of this.#done)
      if (attempts.includes(name, from))
        findings.push(`promise 2: ${name} was attempted after it was settled as done`)
    if (
      status === 'done' &&
      (String(output) !== String(names) || !names.every(name => effects.includes(name)))
    )
      findings.push(`promise 3: ${this.#key} has ended with ${output}, and the bank has ${effects}`)
    for (const name of refunds ? names.slice(0, 2) : [])
      if (
        effects.includes(name) &&
        !this.#unknown.has(name) &&
        effects.includes(`${name}-refund`) === (status === 'done')
      )
        findings.push(`promise 4: ${this.#key} is '${status}', and the refund of ${name} does not fit that`)
  }
}
