/** Fits the record of an active actor to a definition that was edited under its version. Nothing begins, and nothing is stopped. */

import { decode, encode } from '../../actors/codec/codec.js'
import type { Outline } from '../../actors/model/definition.js'
import type { ActorLogic } from '../../actors/model/logic.js'
import type { PlainRecord } from '../../actors/model/record.js'
import { readStored } from '../statechart/interpreter/stored-state.js'
import { drawnAs, machineOf } from '../statechart/machine-of.js'
import { inEditedMachine } from '../statechart/migration/edited-machine.js'
import { kindOf } from '../statechart/migration/resume-machine.js'
import { partOf } from './outline.js'
import type { OutlinedCode } from './outlined-code.js'

/** The parts of a record that an edit concerns. */
export type EditedParts = Pick<PlainRecord, 'address' | 'state' | 'timers' | 'invocations' | 'children'>

/** @throws Error that says why the actor cannot continue with `logic`, whose outline is `is` */
export function editedRecord<Parts extends EditedParts>(
  record: Parts,
  logic: ActorLogic,
  was: OutlinedCode | undefined,
  is: OutlinedCode | undefined,
  isRollback: boolean,
): Parts {
  if (was && is && was.kind !== is.kind) throw new Error(`it was a ${was.kind}, and is a ${is.kind} now`)
  for (const { src } of [...record.invocations.filter(({ inline }) => !inline), ...record.children]) {
    if (logic.source(src) === undefined)
      throw new Error(`'${src}' is in progress, but was removed or renamed`)
    const [before, now] = [was, is].map(code => kindOf(code?.source(src), false))
    if (before !== undefined && now !== undefined && before !== now)
      throw new Error(`'${src}' is in progress, but its kind, 'once' or 'queue' has changed`)
  }
  const machine = machineOf(logic)
  if (machine !== undefined && drawnAs(machine).kind === 'machine') {
    const context = withNewFields(readStored(record.state).context, machine.config.context, was?.context)
    const edited = inEditedMachine(record, context, was?.machine ?? machine, machine, isRollback)
    return { ...record, ...edited, state: logic.encode(logic.decode(edited.state)) }
  }
  if (is?.kind !== 'store' || typeof is.context !== 'object') return record
  const initial = logic.initial(undefined, {
    self: record.address,
    parent: undefined,
    seq: 1,
    at: 0,
    seed: 0,
  })
  const stored = decode(record.state) as { readonly context: unknown }
  const context = withNewFields(stored.context, logic.snapshot(initial.state).context, was?.context)
  return { ...record, state: encode({ ...stored, context }) }
}

/** Adds the fields that a literal context has gained. A field that the old one had too was deleted by the actor, and stays absent. */
function withNewFields(stored: unknown, literal: unknown, old: Outline | undefined): unknown {
  if (!isPlain(stored) || !isPlain(literal)) return stored
  const fields = Object.entries(literal).flatMap(([name, value]) => {
    const before = partOf(old, name)
    if (!Object.hasOwn(stored, name)) return before === undefined ? [[name, value]] : []
    return before === undefined ? [] : [[name, withNewFields(stored[name], value, before)]]
  })
  return { ...stored, ...Object.fromEntries(fields) }
}

function isPlain(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value?.constructor?.name === 'Object'
}
