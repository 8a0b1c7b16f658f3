/**
 * Marks the `invoke` and `after` of active states that an edit or an import has not begun, and begins them on request. Without a mark,
 * a record cannot tell such work from work that has ended.
 *
 * Invariant: what may have run since its state was entered is never marked as `unbegun`.
 */

import { copyKnown, encode } from '#actors/codec/codec.ts'
import { Reference } from '#actors/model/address.ts'
import type { ActorLogic, Effect, Step, StepContext } from '#actors/model/logic.ts'
import { childInstance, type PlainRecord } from '#actors/model/record.ts'
import type { WorkMark } from '#actors/model/work-mark.ts'
import { runDeterministically } from '../../common/deterministic-window.ts'
import { type StateWork, workMarkOf } from '../interpreter/state-work.ts'
import { readStored, storedNodes } from '../interpreter/stored-state.ts'
import { machineOf } from '../machine-of.ts'
import { delaysOf, type Pairs } from './pairing.ts'
import { delayIn } from './upgraded-timers.ts'

/** XState takes only eventless transitions for this event, and no wildcard. */
export const INIT = { type: 'xstate.init' }

/**
 * Returns the marks of one kind of work after an edit. The edit gives a mark one of three statuses:
 * - `unbegun`: an edit has added the work, which has never started and so may be begun on request.
 * - `removed`: the work had ended when an edit removed it. The mark stays, since a later edit may bring the work back.
 * - `unclear`: an edit has added the work, but it may be work that has run before, so it is not begun on request.
 * Work that has a successor passes its mark on, if it has a mark.
 * @param isAmbiguous whether the added work may be the true successor of the old work
 */
export function editedMarks<Work extends StateWork>(
  kind: WorkMark['kind'],
  record: Pick<PlainRecord, 'marks' | 'timers' | 'invocations' | 'children'>,
  olds: readonly Work[],
  { successors, added }: Pairs<Work>,
  isAmbiguous: (old: Work, added: Work) => boolean,
): WorkMark[] {
  const marks = (record.marks ?? []).filter(mark => mark.kind === kind)
  const statusOf = ({ id }: Work) => marks.find(mark => mark.id === id && mark.status !== 'removed')?.status
  const running = new Set([...record.timers, ...record.invocations, ...record.children].map(({ id }) => id))
  const begun = olds.filter(old => statusOf(old) !== 'unbegun')
  const removed = [
    ...marks.filter(({ status }) => status === 'removed'),
    ...begun
      .filter(old => !successors.has(old) && !running.has(old.id))
      .map((old): WorkMark => ({ ...workMarkOf(kind, old), status: 'removed' })),
  ]
  // Added work may be removed work that has come back, if the two have the same name or their states are nested.
  const mayHaveRun = (work: Work): boolean =>
    removed.some(({ name, state }) => name === work.name || areNested(state, work.state)) ||
    begun.some(old => isAmbiguous(old, work))
  return [
    ...new Map(removed.map(mark => [`${mark.state} ${mark.name}`, mark])).values(),
    ...[...successors].flatMap(([old, next]) => {
      const status = statusOf(old)
      return status === undefined ? [] : { ...workMarkOf(kind, next), status }
    }),
    ...added.map(
      (work): WorkMark => ({ ...workMarkOf(kind, work), status: mayHaveRun(work) ? 'unclear' : 'unbegun' }),
    ),
  ]
}

/** Whether two paths are the same state, or one is within the other. */
function areNested(one: string, other: string): boolean {
  // Paths are JSON arrays. Without its closing bracket, `["a"]` is a prefix of `["a","b"]`, but not of `["ab"]`.
  return one.startsWith(other.slice(0, -1)) || other.startsWith(one.slice(0, -1))
}

/** The marks that still hold after a step: their state or `receive` is active, and has not been entered again. */
export function marksAfter(
  marks: readonly WorkMark[],
  logic: ActorLogic,
  next: unknown,
  effects: readonly Effect[],
): readonly WorkMark[] {
  const begun = new Set(
    effects.map(effect => ['invoke', 'spawn', 'timer'].includes(effect.type) && Object(effect).id),
  )
  const { value } = logic.snapshot(next)
  return marks.filter(({ kind, id, state }) => {
    if (begun.has(id)) return false
    return kind === 'timeout' ? logic.isPending?.(next, id) === true : isIn(value, JSON.parse(state))
  })
}

/** Whether a state value, such as `{ a: 'b' }`, includes the state with this path, such as `['a', 'b']`. */
function isIn(value: unknown, [key, ...deeper]: readonly string[]): boolean {
  if (key === undefined) return true
  if (typeof value === 'string') return value === key && deeper.length === 0
  return Object.hasOwn(Object(value), key) && isIn(Object(value)[key], deeper)
}

/** The step that begins the marked work, or undefined if there is none. An `after` gets its whole delay. */
export function beginMarked(
  logic: ActorLogic,
  { state, marks = [], incarnation, epoch, ...record }: PlainRecord,
  step: StepContext,
): Step<unknown> | undefined {
  const machine = machineOf(logic)!
  const { value, context, rest } = readStored(state)
  const nodes = storedNodes(machine, value)
  // A spawned child may have the id of marked work. Beginning that work would stop the child, so the work is skipped.
  const running = new Set([...record.invocations, ...record.children].map(({ id }) => id))
  const isMarked = ({ id }: { readonly id: string }): boolean =>
    !running.has(id) && marks.some(mark => mark.id === id && mark.status === 'unbegun')
  // An invoke that has ended is still listed under the id that it had before the edit. If marked work has that id now,
  // the old item is dropped, and `begin` adds a new one.
  const children = (rest.children ?? []).filter(([id]) => !isMarked({ id }))
  const resolve = (given: unknown): unknown =>
    typeof given === 'function'
      ? given({ context: copyKnown(context), event: INIT, self: new Reference(step.self) })
      : given
  const effects: Effect[] = []
  const begin = (): void => {
    for (const { id, src, input, onSnapshot } of nodes.flatMap(node => node.invoke).filter(isMarked)) {
      // Each invoke needs a new epoch. So far, `effects` has one item for each invoke that this loop has begun.
      const start = { id, src: String(src), input: resolve(input), epoch: epoch + 1 + effects.length }
      children.push([id, start.src, childInstance(incarnation, start.epoch)])
      effects.push(
        logic.source(start.src)?.kind === 'child'
          ? { type: 'spawn', ...start, syncSnapshot: onSnapshot !== undefined }
          : { type: 'invoke', ...start },
      )
    }
    for (const { id, key } of delaysOf(nodes).filter(isMarked)) {
      const delayMs = resolve(delayIn(machine, key)) as number
      effects.push({ type: 'timer', id, delayMs, event: { type: id } })
    }
  }
  runDeterministically(step, begin, step.self)
  if (effects.length === 0) return undefined
  const next = encode([value, context, children.length > 0 ? { ...rest, children, home: step.self } : rest])
  return { state: logic.decode(next), effects, handled: true }
}
