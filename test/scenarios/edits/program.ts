/**
 * Writes the program of a claim as source text, and loads it. A claim waits for its approval, and then pays the sum of
 * its fields. Since the program is text, an edit changes the source of its functions as a real edit does.
 */
import { assign, createMachine } from 'xstate'
import { z } from 'zod'
import {
  type AnyDefinition,
  activity,
  defineMachine,
  defineStore,
  defineWorkflow,
  step,
} from '#runtime/index.ts'

export interface Fee {
  readonly name: string
  readonly cents: number
  /**
   * Where the value comes from. Both `named` and `unnamed` are defaults of the input's schema, and an unnamed one reaches
   * the context only through a spread. `fallback` is an optional input, read as `input.fee ?? 5`.
   */
  readonly origin: 'constant' | 'nested' | 'computed' | 'fallback' | 'named' | 'unnamed'
  /** Whether the payment adds the fee, adds it as `fee ?? 0`, or only passes it on. */
  readonly use: 'added' | 'guarded' | 'passed'
}

/** One build of the program. */
export interface Code {
  readonly kind: 'machine' | 'store' | 'workflow'
  readonly version: string
  readonly fees: readonly Fee[]
  /** What parses the input. */
  readonly parser: 'none' | 'definition' | 'function'
  readonly hasTransforms: boolean
  readonly shape: 'literal' | 'named' | 'destructured' | 'spread'
  /** What the context function does before it returns the fields. */
  readonly prelude: 'nothing' | 'validates' | 'Temporal' | 'branches'
  readonly isInHelper: boolean
  readonly hasKeep: boolean
  /** The names of the field that `ADD` raises, and of the state in which a machine waits. */
  readonly balance: string
  readonly review: string
  readonly renamed: { readonly fields?: Record<string, string>; readonly states?: Record<string, string> }
  readonly eventSchema: 'none' | 'plain' | 'transforms'
  /** The field of `ADD`. `either` takes both names, and `text` takes `cents` as a string. */
  readonly eventForm: 'cents' | 'amount' | 'either' | 'text'
  readonly timeoutMs: number | undefined
  /** A workflow's steps before and after its wait. */
  readonly earlySteps: readonly { readonly name: string; readonly isPatched: boolean }[]
  readonly lateSteps: readonly string[]
  /** Whether a workflow pays in an inline step, which reads the payment from its closure. */
  readonly paysInClosure: boolean
  /** The source of the context that `migrate` returns. */
  readonly migrated?: string
  readonly previous?: Code
}

export const LITERAL_CENTS = 500

export function isDefault({ origin }: Fee): boolean {
  return origin === 'named' || origin === 'unnamed'
}

function inputSchema({ fees, hasTransforms }: Code): string {
  const fields = [
    hasTransforms ? 'cents: z.int().transform(euros => euros * 100)' : 'cents: z.int()',
    hasTransforms ? 'filed: z.iso.date().transform(text => new Date(text))' : 'filed: z.iso.date()',
    'day: z.iso.date()',
    'kind: z.string()',
    ...fees.filter(isDefault).map(({ name, cents }) => `${name}: z.int().default(${cents})`),
    ...fees.filter(({ origin }) => origin === 'fallback').map(({ name }) => `${name}: z.int().optional()`),
  ]
  return `z.object({ ${fields.join(', ')} })`
}

/** The expression that gives a fee its value, where `read` gives that of a field of the input. */
function feeValue({ name, cents, origin }: Fee, read: (field: string) => string): string {
  if (origin === 'constant' || origin === 'nested') return `${cents}`
  if (origin === 'computed') return `${read('cents')} * ${cents}`
  return origin === 'fallback' ? `(${read(name)} ?? ${cents})` : read(name)
}

const PRELUDES = {
  nothing: '',
  validates: "if (!Number.isInteger(input.cents)) throw new Error('no amount')",
  Temporal: "if (Temporal.PlainDate.from(input.day).year < 2000) throw new Error('too old')",
  branches: "if (input.kind !== 'claim') return { cents: 0 }",
}

function contextFields({ shape, fees, balance }: Code, given: string): string {
  const read = (field: string) => (shape === 'destructured' ? field : `${given}.${field}`)
  const assigned = (fee: Fee) => `${fee.name}: ${feeValue(fee, read)}`
  const fields = [
    shape === 'spread' ? `...${given}` : `cents: ${shape === 'literal' ? LITERAL_CENTS : read('cents')}`,
    `${balance}: 0`,
    `terms: { ${['isSigned: true', ...fees.filter(({ origin }) => origin === 'nested').map(assigned)].join(', ')} }`,
    ...fees.filter(({ origin }) => origin !== 'nested' && origin !== 'unnamed').map(assigned),
  ]
  return `{ ${fields.join(', ')} }`
}

/** Returns the statements that stand before the definition, and the option `context`. */
function contextOf(code: Code): { helper: string; context: string } {
  const given = code.parser === 'function' ? 'parsed' : 'input'
  const fields = contextFields(code, given)
  if (code.shape === 'literal') return { helper: '', context: fields }
  const inputs = code.fees.filter(({ origin }) => origin === 'named' || origin === 'fallback')
  const statements = [
    code.parser === 'function' ? 'const parsed = inputSchema.parse(input)' : '',
    PRELUDES[code.prelude],
    code.shape === 'destructured'
      ? `const { ${['cents', ...inputs.map(({ name }) => name)]} } = ${given}`
      : '',
    `return ${fields}`,
  ]
  const body = `{ ${statements.filter(Boolean).join('; ')} }`
  const parameter = code.kind === 'machine' ? '({ input })' : 'input'
  if (!code.isInHelper) return { helper: '', context: `${parameter} => ${body}` }
  return { helper: `function newClaim(input) ${body}`, context: `${parameter} => newClaim(input)` }
}

function eventSchemas({ eventSchema, eventForm }: Code): string {
  const number = eventSchema === 'transforms' ? 'z.int().transform(euros => euros * 100)' : 'z.int()'
  const fields = {
    cents: `cents: ${number}`,
    amount: `amount: ${number}`,
    either: `cents: ${number}.optional(), amount: ${number}.optional()`,
    text: 'cents: z.string()',
  }
  return `{ ADD: z.object({ ${fields[eventForm]} }), APPROVE: z.object({}) }`
}

const ADDED = {
  cents: 'event.cents',
  amount: 'event.amount',
  either: '(event.amount ?? event.cents)',
  text: "Number(event.cents.replace(',', ''))",
}

export function contextPath({ name, origin }: Fee): string {
  return origin === 'nested' ? `terms.${name}` : name
}

function payment({ fees }: Code, base: string, read: (fee: Fee) => string): string {
  const summands = fees.flatMap(
    fee => ({ added: read(fee), guarded: `(${read(fee)} ?? 0)`, passed: [] })[fee.use],
  )
  const passed = fees.filter(({ use }) => use === 'passed').map(fee => `${fee.name}: ${read(fee)}`)
  return `{ ${[`total: ${[base, ...summands].join(' + ')}`, ...passed].join(', ')} }`
}

function paymentOfContext(code: Code): string {
  return payment(code, `context.cents + context.${code.balance}`, fee => `context.${contextPath(fee)}`)
}

function machineOf(code: Code, context: string): string {
  const { balance, review, timeoutMs, eventForm } = code
  return `defineMachine({ ...options, defer: ['ADD'], machine: createMachine({
  id: 'claim',
  context: ${context},
  initial: 'open',
  states: {
    open: { initial: '${review}', states: {
      ${review}: {
        on: {
          ADD: { actions: assign(({ context, event }) => ({ ${balance}: context.${balance} + ${ADDED[eventForm]} })) },
          CHECK: 'checking',
          APPROVE: '#claim.paying',
        },
        ${timeoutMs === undefined ? '' : `after: { ${timeoutMs}: '#claim.expiring' },`}
      },
      checking: { invoke: { src: 'check', onDone: '${review}' } },
    } },
    paying: { invoke: { src: 'pay', input: ({ context }) => (${paymentOfContext(code)}), onDone: 'closed' } },
    expiring: { invoke: { src: 'expire', onDone: 'closed' } },
    closed: { type: 'final' },
  },
}, { actors: { check, pay, expire } }) })`
}

function storeOf(code: Code, context: string): string {
  const { balance, eventForm } = code
  return `defineStore({ ...options, type: 'claim', store: {
  context: ${context},
  on: {
    ADD: (context, event) => ({ ...context, ${balance}: context.${balance} + ${ADDED[eventForm]} }),
    APPROVE: context => ({ ...context, paid: ${paymentOfContext(code)} }),
  },
} })`
}

function workflowOf(code: Code): string {
  const { earlySteps, lateSteps, timeoutMs, eventForm } = code
  const stepOf = (name: string) => `yield* step('${name}', call => note(call, '${name}'))`
  const early = earlySteps.map(
    ({ name, isPatched }) => (isPatched ? `if (patched('${name}')) ` : '') + stepOf(name),
  )
  return `defineWorkflow({ ...options, type: 'claim', actors: { pay, expire },
  *run({ receive, patched, pay, expire }, input) {
    ${early.join('; ')}
    const approval = yield* receive('APPROVE'${timeoutMs === undefined ? '' : `, { timeoutMs: ${timeoutMs} }`})
    let balance = 0
    for (let event; (event = yield* receive('ADD', { timeoutMs: 0 })); ) balance += ${ADDED[eventForm]}
    if (!approval) return yield* expire()
    ${lateSteps.map(stepOf).join('; ')}
    const payment = ${payment(code, 'input.cents + balance', fee => feeValue(fee, field => `input.${field}`))}
    yield* ${code.paysInClosure ? "step('transfer', call => note(call, 'pay', payment))" : 'pay(payment)'}
  },
})`
}

export function sourceOf(code: Code): string {
  const { helper, context } = contextOf(code)
  const options = [
    `version: '${code.version}'`,
    code.parser === 'definition' && 'input: inputSchema',
    code.eventSchema !== 'none' && `events: ${eventSchemas(code)}`,
    code.hasKeep && 'keep: { entries: 2 }, snapshotEvery: 2',
    Object.keys(code.renamed).length > 0 && `renamed: ${JSON.stringify(code.renamed)}`,
    code.previous !== undefined && 'previous',
    code.migrated !== undefined && `migrate: old => ({ context: ${code.migrated} })`,
  ]
  const definitions = {
    machine: () => machineOf(code, context),
    store: () => storeOf(code, context),
    workflow: () => workflowOf(code),
  }
  return [
    code.parser !== 'none' && `const inputSchema = ${inputSchema(code)}`,
    code.kind !== 'workflow' && helper,
    `const options = { ${options.filter(Boolean).join(', ')} }`,
    `return ${definitions[code.kind]()}`,
  ]
    .filter(Boolean)
    .join('\n')
}

/** Is told of each call that a claim makes. */
export type Outside = (address: string, name: string, payment?: Record<string, unknown>) => void

export function load(code: Code, outside: Outside): AnyDefinition {
  const note = async (call: { actor: { key: string } }, name: string, payment?: Record<string, unknown>) =>
    outside(`claim/${call.actor.key}`, name, payment)
  // The check keeps a machine busy through all deploys of a story, so that the machine defers its events.
  const check = activity(async ({ attempt }) => (attempt === 1 ? Promise.reject(new Error('down')) : true), {
    retry: { initialMs: '20s', maxMs: '20s' },
  })
  const imports = {
    ...{ z, assign, createMachine, defineMachine, defineStore, defineWorkflow, step, note, check },
    pay: activity(call => note(call, 'pay', call.input as Record<string, unknown>)),
    expire: activity(call => note(call, 'expire')),
    previous: code.previous && [load(code.previous, outside)],
  }
  return new Function(...Object.keys(imports), sourceOf(code))(...Object.values(imports))
}
