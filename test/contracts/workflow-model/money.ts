/**
 * Generates orders that pay in the obvious ways, and checks their money: each charge is kept by a run that succeeds, or
 * is refunded after it has ended, or is listed as in doubt. The charge `charge7` has the refund `refund7`.
 */
import assert from 'node:assert/strict'
import type { Random } from '#test/simulation/random.ts'
import { type Block, EVENT_TYPES, type Operation, type Program, type Statement } from './programs.ts'

export function generateOrder(random: Random): Program {
  let labels = 0
  // An order keeps to one style. If it mixed them, the `undo` after one charge would count as covering the next.
  const isUndoFirst = random.chance(0.4)
  const activity = (label: string): Operation => ({
    kind: 'activity',
    label,
    isAwaited: false,
    isInline: true,
  })
  const awaiting = (operation: Operation, isSilent = random.chance(0.7)): Statement => ({
    kind: 'await',
    label: `${operation.kind}${++labels}`,
    operation,
    answer: undefined,
    isSilent,
  })
  const receive = (): Operation => ({
    kind: 'receive',
    types: [random.pick(EVENT_TYPES)],
    timeoutMs: undefined,
  })
  const other = (): Operation =>
    random.pick([activity(`a${++labels}`), { kind: 'sleep' }, receive()] as const)
  const call = (depth: number): Operation => ({ kind: 'call', block: block(depth - 1) })
  const join = (kind: 'all' | 'allSettled' | 'race' | 'saga', ...of: Operation[]): Block => [
    awaiting({ kind, of, concurrency: of.length }),
  ]

  function payment(): Block {
    const number = ++labels
    const charge = awaiting(activity(`charge${number}`), true)
    const undo: Statement = { kind: 'undo', block: [awaiting(activity(`refund${number}`))] }
    return isUndoFirst ? [undo, charge] : [charge, undo]
  }

  function part(depth: number): Block {
    if (depth === 0 || random.chance(0.4)) return random.chance(0.7) ? payment() : [awaiting(other())]
    switch (
      random.pick(['race', 'race', 'all', 'allSettled', 'saga', 'finally', 'finally', 'task'] as const)
    ) {
      case 'race':
        return join('race', call(depth), random.chance(0.7) ? other() : call(depth))
      case 'all':
        return join('all', call(depth), call(depth))
      case 'allSettled':
        return join('allSettled', call(depth), call(depth))
      case 'saga':
        return join('saga', call(depth))
      case 'finally': {
        const cleanUp = Array.from({ length: random.between(1, 3) }, () => awaiting(other()))
        return [
          {
            kind: 'try',
            label: `try${++labels}`,
            block: block(depth - 1),
            catch: undefined,
            finally: cleanUp,
          },
        ]
      }
      case 'task':
        return [{ kind: 'begin', name: `t${++labels}`, operation: other(), block: block(depth - 1) }]
    }
  }

  function block(depth: number): Block {
    return Array.from({ length: random.between(1, 2) }, () => part(depth)).flat()
  }

  // An order with nothing to undo may end before its cancellation takes effect.
  const unlock: Block = [awaiting(activity('unlock'))]
  const free: Block = [
    { kind: 'try', label: 'free', block: [awaiting(other())], catch: undefined, finally: unlock },
  ]
  if (random.chance(0.1)) return { name: 'order', block: free, children: [] }
  // A saga that has returned keeps its charges. So either one saga is the whole order, or the run acts as that saga.
  if (random.chance(0.7)) return { name: 'order', block: join('saga', call(4)), children: [] }
  const reserve = awaiting(activity('reserve'), true)
  const release: Statement = { kind: 'undo', block: [awaiting(activity('release'))] }
  const receipt: Statement = { kind: 'begin', name: 'receipt', operation: activity('receipt'), block: [] }
  const first = isUndoFirst ? [release, reserve] : [reserve, release]
  return { name: 'order', block: [...first, ...block(3), receipt], children: [] }
}

/** How often a charge has ended in each way, in a run that has not succeeded. */
export const charges = { refunded: 0, refundedAfterStop: 0, listed: 0 }

export class Money {
  readonly #begun = new Set<string>()
  readonly #declined = new Set<string>()
  readonly #stopped = new Set<string>()
  readonly #refunded = new Set<string>()
  readonly #listed = new Set<string>()

  /** @param running the labels of all calls that are in progress after a step */
  noteRunning(running: readonly string[]): void {
    for (const label of running) {
      if (label.startsWith('charge')) this.#begun.add(label)
      if (!label.startsWith('refund')) continue
      const charge = label.replace('refund', 'charge')
      assert.ok(!running.includes(charge), `${label} has overtaken its charge`)
      this.#refunded.add(charge)
    }
  }

  noteDeclined(label: string): void {
    this.#declined.add(label)
  }

  noteStopped(label: string, isListed: boolean): void {
    this.#stopped.add(label)
    if (isListed) this.#listed.add(label)
  }

  /** Call this when the run has failed, or has ended by a cancellation. */
  assertReturned(): void {
    for (const charge of this.#begun.difference(this.#declined)) {
      assert.ok(
        this.#refunded.has(charge) || this.#listed.has(charge),
        `${charge} is neither refunded nor listed`,
      )
      if (!this.#refunded.has(charge)) charges.listed++
      else charges[this.#stopped.has(charge) ? 'refundedAfterStop' : 'refunded']++
    }
  }
}
