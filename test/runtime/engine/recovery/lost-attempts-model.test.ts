/**
 * Losses that are kept beside the records and counted when an actor is touched, against what an order to each actor
 * would have made of it at once: after any sequence of starts, walks, deaths and stops in order the same attempts, the
 * same ends.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from 'fast-check'
import { setup } from 'xstate'
import type { Address } from '../../../../actors/address.js'
import type { Command, ResultCommand } from '../../../../actors/command.js'
import type { Loss } from '../../../../actors/commit.js'
import { CURRENT_FORMAT } from '../../../../actors/formats.js'
import type { Journal } from '../../../../actors/journal.js'
import { limitsWith } from '../../../../actors/limits.js'
import { activity, defineActor, each } from '../../../../machines/index.js'
import { LostAttempts } from '../../../../runtime/engine/recovery/lost-attempts.js'
import { PendingWorkScan } from '../../../../runtime/engine/recovery/pending-work-scan.js'
import type { ActorInstance } from '../../../../runtime/engine/step/actor-instance.js'
import { applyCommand } from '../../../../runtime/engine/step/apply-command.js'
import { Bindings } from '../../../../runtime/engine/step/bindings.js'
import type { ActorWork } from '../../../../runtime/engine/step/lost-attempts.js'
import { runs } from '../../../support/effort.js'

const run = () => new Promise<never>(() => {})

function jobOf(id: string, options: Parameters<typeof activity>[1]) {
  const work = activity<unknown, unknown>(run, options)
  const machine = setup({ actors: { work, many: each(work) } }).createMachine({
    id,
    initial: 'working',
    states: {
      working: {
        invoke: [
          { src: 'work', onDone: 'done', onError: 'failed' },
          { src: 'many', input: () => [1, 2, 3], onDone: 'done', onError: 'failed' },
        ],
        on: { POKE: {}, AGAIN: { target: 'working', reenter: true } },
      },
      done: { on: { POKE: {}, AGAIN: 'working' } },
      failed: { on: { POKE: {}, AGAIN: 'working' } },
    },
  })
  return defineActor({ machine, version: '1' })
}

const bindings = new Bindings([
  jobOf('patient', { retry: { attempts: 9 } }),
  jobOf('hasty', { retry: { attempts: 2 } }),
  jobOf('single', { once: true }),
])
const ADDRESSES = ['hasty/1', 'hasty/2', 'patient/1', 'patient/2', 'patient/3', 'single/1', 'single/2']
const limits = limitsWith({ dueActorsPageMax: 3, lossesMax: 3 })

/** Actors and their shard, as far as counting is concerned. */
class Shard {
  position = 0
  readonly instances = new Map<Address, ActorInstance>()
  /** Results that counting made, in order. */
  readonly #pending: Command[] = []

  constructor() {
    for (const target of ADDRESSES) this.apply({ kind: 'start', commandId: 's', target, input: undefined })
  }

  apply(command: Command): string {
    const deps = {
      position: this.position + 1,
      now: this.position,
      limits,
      bindings,
      format: CURRENT_FORMAT,
      sendsMax: 100,
      sendsBytesMax: 1_000_000,
    }
    const application = applyCommand(this.instances.get(command.target), command, deps)
    if (application.kind !== 'applied') return application.kind
    this.position++
    this.instances.set(command.target, application.instance)
    this.#pending.push(...application.sends)
    return application.entry.outcome
  }

  /** What counting sent is stepped. */
  settle(): void {
    for (let next = this.#pending.shift(); next !== undefined; next = this.#pending.shift()) this.apply(next)
  }

  /** All that must be the same. */
  shown(): unknown {
    return ADDRESSES.map(address => {
      const { record } = this.instances.get(address)!
      const tasks = record.invocations.map(one =>
        one.tasks.map(({ attempt, state }) => `${state} ${attempt}`),
      )
      return { address, status: record.status, state: Buffer.from(record.state).toString(), tasks }
    })
  }
}

type Touch = { readonly actor: number; readonly what: 'POKE' | 'AGAIN' | 'fails' | 'ends' | 'attempt' }

/** A process of the one kind: marks, a walk, and orders only where they are needed. */
class LazyProcess {
  readonly #shard: Shard
  readonly lostAttempts: LostAttempts
  readonly #walk: PendingWorkScan
  readonly #orders: Command[] = []

  constructor(shard: Shard, kept: readonly Loss[]) {
    this.#shard = shard
    const pendingWork = () => {
      let after = ''
      return {
        next: (limit: number) => {
          const page = [...shard.instances.values()]
            .filter(({ record }) => record.invocations.length > 0 && record.address > after)
            .sort((a, b) => (a.record.address < b.record.address ? -1 : 1))
            .slice(0, limit)
          after = page.at(-1)?.record.address ?? after
          return page
        },
      }
    }
    const journal = { position: shard.position, losses: () => kept, pending: () => [], pendingWork }
    this.lostAttempts = new LostAttempts({ journal: journal as unknown as Journal, limits })
    this.#walk = new PendingWorkScan(this.lostAttempts, {
      journal: journal as unknown as Journal,
      bindings,
      limits,
      countsWaiting: false,
      hasRoom: () => true,
      wantsMore: () => false,
      takeOverflow: () => false,
      run: ({ record: { address } }) => {
        const isLost = this.lostAttempts.holds(shard.instances.get(address)!)
        assert.ok(
          !isLost || address <= (this.lostAttempts.reached ?? ''),
          `${address} begins, and may not yet`,
        )
      },
      submit: order => this.#orders.push(order),
      read: address => shard.instances.get(address),
      warn: () => assert.fail('nothing to warn of'),
    })
  }

  /** Steps an order of the walk's, or a command, and before it what the actor has to count. */
  take(command: Command): string {
    const order = this.lostAttempts.before(command, this.#shard.instances.get(command.target)!)
    if (order !== undefined) this.#shard.apply(order)
    const outcome = this.#shard.apply(command)
    this.#shard.settle()
    this.#walk.note([this.#shard.instances.get(command.target)!])
    return outcome
  }

  /** A turn; answers what the commit says of losses, if it does and becomes durable. */
  turn(isLost: boolean, ordered: (target: Address) => void): readonly Loss[] | undefined {
    this.#walk.advance(this.#orders.length === 0)
    for (const order of this.#orders.splice(0)) {
      this.take(order)
      ordered(order.target)
    }
    return this.commit(isLost)
  }

  /** Ends in order; the same answer. */
  leave(): readonly Loss[] | undefined {
    this.#walk.leave()
    this.lostAttempts.leave()
    return this.lostAttempts.wantsCommit ? this.commit(false) : undefined
  }

  commit(isLost: boolean): readonly Loss[] | undefined {
    const { losses: offered } = this.lostAttempts.offer(this.#shard.position)
    if (isLost) this.lostAttempts.lost()
    else this.lostAttempts.committed()
    return isLost ? undefined : offered
  }
}

/** A process of the other kind: each actor that is reached, or touched, is ordered to count at once. */
class EagerProcess {
  readonly #shard: Shard
  readonly #until: number

  constructor(shard: Shard, isLeftInOrder: boolean) {
    this.#shard = shard
    this.#until = isLeftInOrder ? 0 : shard.position
  }

  order(target: Address): void {
    const order = { type: 'recover', until: this.#until } as const
    this.#shard.apply({ kind: 'operator', commandId: 'r', target, order })
    this.#shard.settle()
  }

  take(command: Command): string {
    this.order(command.target)
    const outcome = this.#shard.apply(command)
    this.#shard.settle()
    return outcome
  }
}

/** The command a touch stands for, to an actor whose attempts are as given; undefined where there is none. */
function commandOf({ actor, what }: Touch, pendingWork: ActorWork): Command | undefined {
  const target = ADDRESSES[actor]!
  if (what === 'POKE' || what === 'AGAIN')
    return { kind: 'message', commandId: `c-${pendingWork.record.seq}`, target, event: { type: what } }
  const states = what === 'attempt' ? ['waiting', 'ready'] : ['ready', 'started']
  for (const { id, epoch, tasks } of pendingWork.record.invocations)
    for (const [task, { attempt, state }] of tasks.entries()) {
      if (
        !states.includes(state) ||
        (what === 'attempt' && state === 'ready' && !target.startsWith('single'))
      )
        continue
      const token = { actor: target, incarnation: pendingWork.record.incarnation, id, epoch, task, attempt }
      const envelope = { commandId: 'c', sender: target, target }
      if (what === 'attempt') return { ...envelope, kind: 'operator', order: { type: 'attempt', token } }
      const error = { name: 'Error', message: 'no' }
      const outcome: ResultCommand['outcome'] =
        what === 'fails' ? { status: 'error', error, retry: true } : { status: 'done', output: 1 }
      return { ...envelope, kind: 'result', token, outcome }
    }
  return undefined
}

const touch: fc.Arbitrary<Touch> = fc.record({
  actor: fc.nat(ADDRESSES.length - 1),
  what: fc.constantFrom('POKE', 'AGAIN', 'fails', 'ends', 'attempt'),
})
const turn = fc.record({
  touch: fc.option(touch, { nil: undefined }),
  isLost: fc.boolean(),
})
const process = fc.record({ turns: fc.array(turn, { maxLength: 12 }), isLeftInOrder: fc.boolean() })
const processes = fc.array(process, { minLength: 1, maxLength: 7 })

suite('losses kept beside the records', () => {
  test('come to what an order to each actor makes of them, whenever processes die', () => {
    fc.assert(
      fc.property(processes, instances => {
        const [lazy, eager] = [new Shard(), new Shard()]
        let kept: readonly Loss[] = []
        let isLeft = false
        for (const { turns, isLeftInOrder } of instances) {
          const one = new LazyProcess(lazy, kept)
          const other = new EagerProcess(eager, isLeft)
          let reached = ''
          const follow = () => {
            const to = one.lostAttempts.reached ?? ''
            for (const address of ADDRESSES) if (address > reached && address <= to) other.order(address)
            reached = to
          }
          for (const { touch, isLost } of turns) {
            kept = one.turn(isLost, target => other.order(target)) ?? kept
            // Each stop in order leaves one at the most that there was no room for, and says that it was one.
            const stops = instances.filter(one => one.isLeftInOrder).length
            assert.ok(kept.length <= limits.lossesMax + 2 * stops, `${kept.length} losses are kept`)
            follow()
            if (touch === undefined) continue
            const life = one.lostAttempts.counted(lazy.instances.get(ADDRESSES[touch.actor]!)!)
            const command = commandOf(touch, life)
            if (command === undefined) continue
            assert.equal(one.take(command), other.take(command), touch.what)
            kept = one.commit(false) ?? kept
            follow()
          }
          // One that died before it could say that it begins anything has lost nothing.
          const isIdle: boolean = isLeft && kept.some(({ until, to }) => to === '' && until === lazy.position)
          isLeft = isLeftInOrder || isIdle
          if (!isLeftInOrder) continue
          kept = one.leave() ?? kept
          for (const address of ADDRESSES) other.order(address)
        }
        const [last, other] = [new LazyProcess(lazy, kept), new EagerProcess(eager, isLeft)]
        for (const target of ADDRESSES) {
          const poke = { kind: 'message', commandId: 'last', target, event: { type: 'POKE' } } as const
          assert.equal(last.take(poke), other.take(poke))
        }
        assert.deepEqual(lazy.shown(), eager.shown())
      }),
      { numRuns: runs(2_000) },
    )
  })
})
