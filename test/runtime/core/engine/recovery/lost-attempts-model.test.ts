/**
 * Compares lazy counting of lost attempts (marks in the commits, counted when an actor is next touched) with
 * a model that sends each actor a `recover` order at once. After any sequence of starts, scans, crashes and
 * orderly stops, both must give the same attempts and outcomes.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { setup } from 'xstate'
import { joined } from '#actors/codec/split-bytes.ts'
import { limitsWith } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { Command, ResultCommand } from '#actors/model/command.ts'
import type { Loss } from '#actors/model/commit.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { activity, defineMachine, each } from '#machines/index.ts'
import { LostAttempts } from '#runtime/core/engine/recovery/lost-attempts.ts'
import { PendingWorkScan } from '#runtime/core/engine/recovery/pending-work-scan.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import type { ActorWork } from '#runtime/core/engine/step/calls/crash-counts.ts'
import { runs } from '#test/support/effort.ts'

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
          {
            src: 'many',
            input: () => [1, 2, 3],
            onDone: { guard: () => true, target: 'done' },
            onError: 'failed',
          },
        ],
        on: { POKE: {}, AGAIN: { target: 'working', reenter: true } },
      },
      done: { on: { POKE: {}, AGAIN: 'working' } },
      failed: { on: { POKE: {}, AGAIN: 'working' } },
    },
  })
  return defineMachine({ machine, version: '1' })
}

const bindings = new Bindings([
  jobOf('patient', { retry: { attempts: 9 } }),
  jobOf('hasty', { retry: { attempts: 2 } }),
  jobOf('single', { once: true }),
])
const ADDRESSES = ['hasty/1', 'hasty/2', 'patient/1', 'patient/2', 'patient/3', 'single/1', 'single/2']
const limits = limitsWith({ dueActorsPageMax: 3, lossesMax: 3 })

/** A shard and its actors, reduced to what counting lost attempts needs. */
class Shard {
  position = 0
  readonly instances = new Map<Address, ActorInstance>()
  /** Commands that steps have sent, in order. */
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

  /** Steps all pending commands. */
  settle(): void {
    for (let next = this.#pending.shift(); next !== undefined; next = this.#pending.shift()) this.apply(next)
  }

  /** The state that must be equal in both shards. */
  shown(): unknown {
    return ADDRESSES.map(address => {
      const { record } = this.instances.get(address)!
      const tasks = itemsOf(record.invocations).map(one =>
        itemsOf(one.tasks).map(({ attempt, state }) => `${state} ${attempt}`),
      )
      return { address, status: record.status, state: Buffer.from(joined(record.state)).toString(), tasks }
    })
  }
}

type Touch = { readonly actor: number; readonly what: 'POKE' | 'AGAIN' | 'fails' | 'ends' | 'attempt' }

/** The implementation under test: marks, a scan, and `recover` orders only where needed. */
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
    this.#walk = new PendingWorkScan({
      lostAttempts: this.lostAttempts,
      journal: journal as unknown as Journal,
      bindings,
      limits,
      clock: { now: () => 0 },
      starter: { hasSpace: () => true, wantsMore: () => false, takeOverflow: () => false },
      reconciler: {
        run: ({ record: { address } }) => {
          const isLost = this.lostAttempts.hasLosses(shard.instances.get(address)!)
          assert.ok(
            !isLost || address <= (this.lostAttempts.reached ?? ''),
            `${address} begins, and may not yet`,
          )
        },
      },
      host: { submit: order => this.#orders.push(order), read: address => shard.instances.get(address) },
      logger: {
        warn: () => assert.fail('nothing to warn of'),
        error: () => assert.fail('nothing has failed'),
      },
    })
  }

  /** Steps a command or an order of the scan, preceded by the actor's `recover` order if it needs one. */
  take(command: Command): string {
    const order = this.lostAttempts.before(command, this.#shard.instances.get(command.target)!)
    if (order !== undefined) this.#shard.apply(order)
    const outcome = this.#shard.apply(command)
    this.#shard.settle()
    this.#walk.committed({ records: [this.#shard.instances.get(command.target)!] })
    return outcome
  }

  /** Runs one turn of the scan. Returns the marks of its commit, if it has any and is not lost. */
  turn(isLost: boolean, ordered: (target: Address) => void): readonly Loss[] | undefined {
    this.#walk.advance(this.#orders.length === 0)
    for (const order of this.#orders.splice(0)) {
      this.take(order)
      ordered(order.target)
    }
    return this.commit(isLost)
  }

  /** Stops in an orderly way. Returns the marks of the last commit, if any. */
  leave(): readonly Loss[] | undefined {
    this.#walk.leave()
    this.lostAttempts.leave()
    return this.lostAttempts.wantsCommit ? this.commit(false) : undefined
  }

  commit(isLost: boolean): readonly Loss[] | undefined {
    const { losses: offered } = this.lostAttempts.offer(this.#shard.position)
    if (isLost) this.lostAttempts.rolledBack()
    else this.lostAttempts.committed()
    return isLost ? undefined : offered
  }
}

/** The model: each actor gets a `recover` order as soon as the scan reaches it or a command touches it. */
class EagerProcess {
  readonly #shard: Shard
  readonly #until: number

  constructor(shard: Shard, wasStoppedCleanly: boolean) {
    this.#shard = shard
    this.#until = wasStoppedCleanly ? 0 : shard.position
  }

  operation(target: Address): void {
    const order = { type: 'recover', until: this.#until } as const
    this.#shard.apply({ kind: 'operator', commandId: 'r', target, order })
    this.#shard.settle()
  }

  take(command: Command): string {
    this.operation(command.target)
    const outcome = this.#shard.apply(command)
    this.#shard.settle()
    return outcome
  }
}

/** The command for a touch, given the actor's current attempts; undefined if none applies. */
function commandOf({ actor, what }: Touch, pendingWork: ActorWork): Command | undefined {
  const target = ADDRESSES[actor]!
  if (what === 'POKE' || what === 'AGAIN')
    return { kind: 'message', commandId: `c-${pendingWork.record.seq}`, target, event: { type: what } }
  const states = what === 'attempt' ? ['waiting', 'ready'] : ['ready', 'started']
  for (const { id, epoch, tasks } of pendingWork.record.invocations)
    for (const [task, { attempt, state }] of itemsOf(tasks).entries()) {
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
const process = fc.record({ turns: fc.array(turn, { maxLength: 12 }), wasStoppedCleanly: fc.boolean() })
const processes = fc.array(process, { minLength: 1, maxLength: 7 })

suite('lost attempts that are counted lazily', () => {
  test('give the same result as an immediate operation on each actor, whenever processes crash', async () => {
    await fc.assert(
      fc.property(processes, instances => {
        const [lazy, eager] = [new Shard(), new Shard()]
        let kept: readonly Loss[] = []
        let isLeft = false
        for (const { turns, wasStoppedCleanly } of instances) {
          const one = new LazyProcess(lazy, kept)
          const other = new EagerProcess(eager, isLeft)
          let reached = ''
          const follow = () => {
            const to = one.lostAttempts.reached ?? ''
            for (const address of ADDRESSES) if (address > reached && address <= to) other.operation(address)
            reached = to
          }
          for (const { touch, isLost } of turns) {
            kept = one.turn(isLost, target => other.operation(target)) ?? kept
            // Each orderly stop adds at most two marks: one beyond the limit, and one that records the stop.
            const stops = instances.filter(one => one.wasStoppedCleanly).length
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
          // A process that crashed before it replaced the mark of an orderly stop began no attempt, so it
          // lost none.
          const isIdle: boolean = isLeft && kept.some(({ until, to }) => to === '' && until === lazy.position)
          isLeft = wasStoppedCleanly || isIdle
          if (!wasStoppedCleanly) continue
          kept = one.leave() ?? kept
          for (const address of ADDRESSES) other.operation(address)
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
