/**
 * Upgrades, resets, forks and reopens subscriptions while they get events, and runs a schedule and batches. Each request is repeated
 * under its id until it is answered. checks/maintenance.ts judges the outcome.
 */

import { PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import { BATCH_TYPE } from '#runtime/features/batches/batch-workflow.ts'
import { SCHEDULE_TYPE } from '#runtime/features/schedules/schedule-actor.ts'
import type { Operated, OperatorDeps } from './operator.ts'

interface MaintenanceDeps extends Omit<OperatorDeps, 'process'> {
  /** The actor's shard, while a process serves it. */
  ownerOf(address: Address): { readonly runtime: Operated; readonly hasCrashed?: boolean } | undefined
  /** Whether schedules and batches run, which need a client of the whole runtime. */
  readonly hasBuiltIns: boolean
}

export const SCHEDULE = `${SCHEDULE_TYPE}/s`
const KEYS = ['a', 'b', 'c']
const SHARE_OF_SEEDS = 0.2
const REPEAT_MS = 700
const WEIGHTS = { NOTE: 4, BILL: 3, END: 1.5, start: 2, upgrade: 2, reset: 4, fork: 1.5 }

export class Maintenance {
  /** Ids of answered commands that must have an entry. */
  readonly acknowledged: string[] = []
  readonly #deps: MaintenanceDeps
  readonly #keys = [...KEYS]
  #requests = 0

  constructor(deps: MaintenanceDeps, untilMs: number) {
    this.#deps = deps
    const { random, scheduler } = deps
    if (!random.chance(SHARE_OF_SEEDS)) return
    const sometime = (run: () => void) => scheduler.schedule(random.between(0, untilMs), run)
    for (const target of KEYS.map(key => `subscription/${key}`))
      this.#request('start', target, ({ service }, commandId) =>
        service.submit({ kind: 'start', commandId, target, input: {}, version: '1' }),
      )
    for (let left = random.between(15, 30); left > 0; left--) sometime(() => this.#act())
    if (!deps.hasBuiltIns) return
    sometime(() => this.#batch('upgrade', { version: '1' }, { upgrade: true }))
    sometime(() =>
      this.#batch('note', { where: { notes: { lt: 3 } } }, { send: { type: 'NOTE', text: 'batch' } }),
    )
    this.#schedule()
  }

  #act(): void {
    const { random } = this.#deps
    const address = `subscription/${random.pick(this.#keys)}`
    const what = random.weighted(WEIGHTS)
    const seq = random.between(
      1,
      this.#deps.ownerOf(address)?.runtime.shard.journal.read(address)?.record.seq ?? 1,
    )
    const rerun = random.chance(0.4)
    const key = `fork-${this.#requests}`
    if (what === 'fork') this.#keys.push(key)
    this.#request(what, address, async ({ api }, id) => {
      if (what === 'start') return api.start({ address, id, input: {} })
      if (what === 'upgrade') return api.upgrade({ address, id })
      if (what === 'reset') return api.reset({ address, id, toSeq: seq, rerun, reason: 'by chance' })
      if (what !== 'fork') return api.send({ address, id, event: { type: what, text: id } })
      const request = { address, id, key, atSeq: seq, rerun }
      const point = await api.restorePoint(request)
      return this.#deps.ownerOf(`subscription/${key}`)?.runtime.service.revisions.fork({ ...request, point })
    })
  }

  #batch(name: string, query: object, order: object): void {
    const address = `${BATCH_TYPE}/${name}`
    const input = { query: { type: 'subscription', ...query }, order }
    this.#request('batch', address, ({ api }, id) => api.start({ address, id, input }))
  }

  #schedule(): void {
    const { random, scheduler } = this.#deps
    const pattern = { cron: '*/2 * * * * *', timeZone: 'UTC' }
    const plan = { pattern, type: 'tick', input: {}, missed: 'all', overlap: random.pick(['allow', 'queue']) }
    const start = { input: { id: 's', plan } }
    const tell = (atMs: number, event: { type: string; reason?: string }) =>
      scheduler.schedule(atMs, () =>
        this.#request(event.type, SCHEDULE, ({ api }, id) =>
          api.send({ address: SCHEDULE, id, event, start }),
        ),
      )
    // Just after a tick, so that a trigger may arrive while the tick's actor is being started.
    for (const tickMs of [0, 2_000, 4_000]) tell(tickMs + random.between(1, 25), { type: 'TRIGGER' })
    tell(7_000, { type: 'PAUSE', reason: 'enough' })
  }

  /** @param send resolves with undefined when it could not be sent */
  #request(what: string, address: Address, send: (owner: Operated, id: string) => Promise<unknown>): void {
    const { scheduler, count, trace, fail } = this.#deps
    const id = `maintenance-${this.#requests++}`
    let isAnswered = false
    const answered = (how: string): void => {
      isAnswered = true
      trace(`${id}: ${what} ${address} ${how}`)
      count(`maintenance ${what} ${how}`)
      if (how === 'done' && what !== 'start' && what !== 'upgrade') this.acknowledged.push(id)
    }
    const attempt = (): void => {
      if (isAnswered) return
      scheduler.schedule(REPEAT_MS, attempt)
      const owner = this.#deps.ownerOf(address)
      if (owner === undefined) return
      send(owner.runtime, id).then(
        reply => reply !== undefined && answered('done'),
        (error: unknown) => {
          // A simulated crash closes the journal, but cannot stop the requests that are reading it.
          if (owner.hasCrashed && !(error instanceof PerdureError)) return
          if (
            !(error instanceof PerdureError) ||
            error.code === 'InvalidEvent' ||
            error.code === 'IdConflict'
          )
            return fail(`${id}: ${String(error)}`)
          const { retryable, code } = error
          if (!retryable && code !== 'Unavailable') answered(code)
        },
      )
    }
    scheduler.schedule(0, attempt)
  }
}
