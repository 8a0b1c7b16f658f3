/** Generates valid and invalid requests from the contract. A field that is not named here gets values by its schema. */
import { type VerbName, verbOf } from '#actors/contract/contract.ts'
import type { Schema } from '#actors/contract/schema.ts'
import { attemptToken } from '#actors/model/attempt-token.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { ADD, SUBJECTS, type Subject } from './subjects.ts'

export type Fields = Readonly<Record<string, unknown>>

export interface Case {
  readonly verb: VerbName
  readonly label: string
  /** Absent for a verb without an address. */
  readonly subject?: Subject | undefined
  /** `KEY` in its `key` stands for the key of the subject. */
  readonly input: Fields
  /** The only role of the caller, or `grant`. Absent: it has all roles. */
  readonly role?: string
  readonly isValid?: boolean
  readonly isSentTwice?: boolean
}

const START = { subject: 'active' }
const deep = Array.from({ length: 600 }).reduce(inner => ({ inner }), 0)

const VALID: Fields = {
  event: ADD,
  call: 'charge',
  toSeq: 1,
  key: 'KEYcopy',
  selector: 'sum',
  type: 'order',
  id: '0.000000000009-0000',
  token: attemptToken({ actor: 'order/nobody', incarnation: 1, id: 'x', epoch: 1, task: 0, attempt: 1 }),
  addresses: ['order/nobody'],
}
const OPTIONS: Partial<Record<VerbName, Fields>> = { start: { input: START }, poll: { timeoutMs: 0 } }
const USUAL_SUBJECTS: Partial<Record<VerbName, Subject>> = {
  start: 'missing',
  settle: 'retrying',
  release: 'quarantined',
}

/** The first of each is valid. */
const BY_TYPE: Readonly<Record<string, readonly unknown[]>> = {
  string: ['x', '', ' ', 'é\n', 'x'.repeat(2_000), 7],
  integer: [0, -1, 1.5, 1e15],
  number: [1e15, -1],
  boolean: [true, 'x'],
  array: [[], [7]],
  object: [{}, 7],
}
const BY_NAME: Readonly<Record<string, readonly unknown[]>> = {
  event: [
    ...['$terminate', '$cancel', 'xstate.stop', '', 7, 'OTHER'].map(type => ({ type, reason: 'r' })),
    { type: '$start', input: START },
    { type: '$call', event: ADD },
    { ...ADD, n: 'x' },
    { deep, ...ADD },
    { long: 'x'.repeat(1_100_000), ...ADD },
    [],
    null,
  ],
  input: [{ subject: 7 }, null, { deep, ...START }],
  start: [{ input: START }, { input: 7 }, {}, 7],
  until: ['#ADD', '', '#'],
  key: ['', 7, 'KEY'],
  timeoutMs: [-1, 1e15],
  delayMs: [-1, NEVER_MS, 1e18],
  result: [1, { deep }],
  argument: [1, { deep }],
}

function valuesOf(name: string, schema: Schema): readonly unknown[] {
  const { type = 'string', enum: known } = schema as { type?: string; enum?: readonly string[] }
  return BY_NAME[name] ?? (known === undefined ? BY_TYPE[type]! : [...known, 'x'])
}

export function* casesOf(verb: VerbName): Generator<Case> {
  const { input: schema, role } = verbOf(verb)
  const { address, ...fields } = schema.properties
  const required = schema.required.filter(name => name !== 'address')
  const values = required.map(name => [name, VALID[name] ?? valuesOf(name, fields[name]!)[0]])
  const input = { ...Object.fromEntries(values), ...OPTIONS[verb] }
  const usual = { verb, input, subject: address && (USUAL_SUBJECTS[verb] ?? 'active') }
  const asRoles = (one: Case): Case[] =>
    [role, 'grant'].map(role => ({ ...one, role, label: `${one.label} as ${role}` }))

  // That call would wait for the retry.
  for (const subject of address ? SUBJECTS : [undefined])
    if (verb !== 'call' || subject !== 'retrying')
      yield { ...usual, subject, label: subject ?? 'valid', isValid: true }
  yield* asRoles({ ...usual, label: 'valid' })
  const id = ['commandId', 'id'].find(name => address && name in fields)
  if (id) yield { ...usual, label: 'twice', input: { ...input, [id]: 'once' }, isSentTwice: true }

  for (const [name, field] of Object.entries(fields))
    for (const value of [...valuesOf(name, field), ...(required.includes(name) ? [undefined] : [])]) {
      if (verb === 'poll' && name === 'timeoutMs' && value === 1e15) continue
      const label = `${name}=${JSON.stringify(value)?.slice(0, 24)}`
      const one = { ...usual, label, input: { ...input, [name]: value } }
      yield one
      const isMessageOption = name === 'start' || ('event' in fields && value === true)
      if (isMessageOption || name === 'event') yield* asRoles(one)
      if (!isMessageOption) continue
      for (const subject of ['missing', 'failed', 'child'] as const)
        yield { ...one, subject, label: `${label} on ${subject}` }
    }
}
