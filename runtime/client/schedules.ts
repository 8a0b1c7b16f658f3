/**
 * Handles on schedules, and the start of their actors. A schedule is an actor of a built-in type.
 */
import type { AnyActorLogic, Snapshot } from 'xstate'
import { type Address, addressOf } from '../../actors/address.js'
import { behaviour } from '../../actors/definition.js'
import {
  InvalidEventError,
  NotBornError,
  PerdureError,
  TimeoutError,
  UnavailableError,
  UnknownTypeError,
} from '../../actors/errors.js'
import {
  assertPattern,
  SCHEDULE_TYPE,
  type ScheduleActor,
  type SchedulePlan,
  type ScheduleReach,
} from '../../machines/index.js'
import type { Bindings } from '../engine/step/bindings.js'
import { LocalActorHandle } from './actor-handle.js'
import { admitInput } from './admission.js'
import { scheduleBehaviour } from './built-in-behaviours.js'
import type { ActorService } from './service.js'
import type { ActorHandle, ListedSchedule, Schedule, ScheduleOptions } from './types.js'

type Handle = ActorHandle<ScheduleActor['machine'], ScheduleActor['selectors']>

/** @throws InvalidEventError for an invalid pattern, time zone or input; NotBornError if there is no such schedule */
export async function scheduleOf<L extends AnyActorLogic>(
  service: ActorService,
  id: string,
  options: ScheduleOptions<L> | undefined,
): Promise<Schedule> {
  const address = addressOf(SCHEDULE_TYPE, id)
  const handle: Handle = new LocalActorHandle(address, scheduleBehaviour(), service)
  if (options === undefined) {
    const found = await handle.getSnapshot()
    if (found === undefined || found.matches({ clock: 'removed' })) throw new NotBornError(address)
    return new ScheduleHandle(id, handle)
  }
  const plan = await planOf(address, service, options)
  const isPlanned: Parameters<Handle['waitFor']>[0] = state => !state.matches({ clock: 'planning' })
  await handle.ask({ type: 'SET', plan }, { start: { id, plan }, until: isPlanned })
  return new ScheduleHandle(id, handle)
}

/** All that are not removed, in the order of their ids. */
export async function* schedulesOf(service: ActorService): AsyncGenerator<ListedSchedule> {
  const query = { type: SCHEDULE_TYPE, status: 'active', limit: service.limits.pageRowsMax } as const
  for (let after: Address = ''; ; ) {
    const page = await service.list({ ...query, after })
    for (const { address } of page) {
      const handle: Handle = new LocalActorHandle(address, scheduleBehaviour(), service)
      const found = await handle.getSnapshot()
      if (found === undefined || found.matches({ clock: 'removed' })) continue
      const { id, plan, next, paused, started, skipped, failed, failure } = found.context
      const { pattern, ...options } = plan
      const nextAt = next === undefined ? undefined : new Date(next)
      yield { id, ...pattern, ...options, next: nextAt, paused, started, skipped, failed, failure }
    }
    if (page.length < query.limit) return
    after = page.at(-1)!.address
  }
}

async function planOf<L extends AnyActorLogic>(
  address: string,
  { limits, types }: ActorService,
  options: ScheduleOptions<L>,
): Promise<SchedulePlan> {
  const { cron, timeZone = 'UTC', start, input, missed = 'last', overlap = 'skip' } = options
  try {
    assertPattern({ cron, timeZone })
  } catch (error) {
    throw new InvalidEventError(address, 'a cron pattern and a time zone', (error as Error).message)
  }
  const { type } = start
  if (!types.includes(type)) throw new UnknownTypeError(type, types)
  await admitInput(addressOf(type, 'key'), { ...input, at: 0 }, start[behaviour], limits)
  return { pattern: { cron, timeZone }, type, input: { ...input }, missed, overlap }
}

class ScheduleHandle implements Schedule {
  readonly id: string
  readonly #actor: Handle

  constructor(id: string, actor: Handle) {
    this.id = id
    this.#actor = actor
  }

  async next(): Promise<Date | undefined> {
    const next = (await this.#actor.getSnapshot())?.context.next
    return next === undefined ? undefined : new Date(next)
  }

  async pause(reason: string): Promise<void> {
    await this.#actor.send({ type: 'PAUSE', reason })
  }

  async resume(): Promise<void> {
    await this.#actor.ask({ type: 'RESUME' }, { until: state => !state.matches({ clock: 'planning' }) })
  }

  async trigger(): Promise<string> {
    const { snapshot, handled } = await this.#actor.ask({ type: 'TRIGGER' })
    const key = snapshot.context.triggered
    if (!handled || key === undefined) throw new NotBornError(this.#actor.id)
    const { context } = await this.#actor.waitFor(state => state.context.queue.every(one => one.key !== key))
    if (context.failed > snapshot.context.failed)
      throw new UnavailableError(`${key} could not be started: ${context.failure}`, this.#actor.id)
    return key
  }

  async backfill(from: Date, to: Date): Promise<number> {
    if (!(from instanceof Date && to instanceof Date && from <= to))
      throw new InvalidEventError(this.#actor.id, 'two dates, the earlier first', `${from} and ${to}`)
    const id = `${from.toISOString()}/${to.toISOString()}`
    const event = { type: 'BACKFILL', id, from: from.getTime(), to: to.getTime() } as const
    const { snapshot, handled } = await this.#actor.ask(event, {
      until: state => state.context.backfills.every(one => one.id !== id),
    })
    if (!handled) throw new NotBornError(this.#actor.id)
    const { ticks, error } = snapshot.context.backfilled ?? {}
    if (ticks === undefined) throw new InvalidEventError(this.#actor.id, 'ticks to start', error ?? 'none')
    return ticks
  }

  async remove(): Promise<void> {
    await this.#actor.send({ type: 'REMOVE' })
  }
}

/** Timeout of one wait for an actor to end, after which the wait is repeated. */
const WAIT_MS = 3_600_000

/** Implements the activities of schedules with the runtime's own client. */
export function scheduleReach(service: ActorService, bindings: Bindings): ScheduleReach {
  const handleOf = (type: string, key: string) =>
    new LocalActorHandle(addressOf(type, key), bindings.current(type), service)
  return {
    async begin({ type, key, input, unlessActive }) {
      if (unlessActive !== undefined) {
        const before = await handleOf(type, unlessActive).getSnapshot()
        if (statusOf(before) === 'active') return false
      }
      try {
        // With an id, a repeated attempt does not reopen an actor that has ended meanwhile.
        await handleOf(type, key).start(input, { id: SCHEDULE_TYPE })
      } catch (error) {
        // The tick was started before, with an earlier input.
        if (!(error instanceof PerdureError) || error.code !== 'IdConflict') throw error
      }
      return true
    },
    async ended({ type, key }, signal) {
      const handle = handleOf(type, key)
      if ((await handle.getSnapshot()) === undefined) return true
      try {
        await handle.waitFor(state => statusOf(state) !== 'active', { timeoutMs: WAIT_MS, signal })
        return true
      } catch (error) {
        if (error instanceof TimeoutError) return false
        throw error
      }
    },
  }
}

/** Snapshots of every logic have a status. */
function statusOf(state: unknown): Snapshot<unknown>['status'] | undefined {
  return (state as Snapshot<unknown> | undefined)?.status
}
