/** Draws the first build of a story, and its edits. The numbers are rows of the table in docs/guides/versions.md. */
import type { Random } from '#test/simulation/random.ts'
import { type Code, type Fee, isDefault } from './program.ts'

export const TIMEOUTS_MS = [300_000, 400_000]
const PRELUDES = { nothing: 3, validates: 1, Temporal: 1, branches: 1 }

export function firstCode(random: Random): Code {
  const kind = random.weighted({ machine: 3, store: 2, workflow: 2 })
  const isWorkflow = kind === 'workflow'
  const shape = isWorkflow ? 'named' : random.weighted({ literal: 1, named: 3, destructured: 2, spread: 3 })
  const parser =
    shape === 'literal' ? 'none' : random.weighted({ none: 1, definition: 3, function: isWorkflow ? 0 : 2 })
  const code: Code = {
    ...{ kind, shape, parser, version: '1', fees: [], balance: 'balance', review: 'review', renamed: {} },
    hasTransforms: parser !== 'none' && random.chance(0.4),
    prelude: isWorkflow || shape === 'literal' ? 'nothing' : random.weighted(PRELUDES),
    isInHelper: random.chance(0.3),
    hasKeep: !isWorkflow && random.chance(0.15),
    eventSchema: random.pick(['none', 'plain', 'transforms'] as const),
    eventForm: 'cents',
    timeoutMs: kind !== 'store' && random.chance(0.3) ? TIMEOUTS_MS[0] : undefined,
    earlySteps: isWorkflow ? ['reserve', 'notify'].map(name => ({ name, isPatched: false })) : [],
    lateSteps: [],
    paysInClosure: isWorkflow && random.chance(0.4),
  }
  return random.chance(0.5) ? withFee(code, random, 0) : code
}

function withFee(code: Code, random: Random, number: number): Code {
  const readsInput = Number(code.shape !== 'literal')
  const hasSchema = Number(code.parser !== 'none')
  const origin = random.weighted({
    constant: 2,
    nested: 1,
    computed: 2 * readsInput,
    fallback: readsInput,
    named: 3 * hasSchema,
    unnamed: code.shape === 'spread' ? 4 * hasSchema : 0,
  })
  const use = random.weighted({ added: 3, guarded: 1, passed: 1 })
  return { ...code, fees: [...code.fees, { name: `fee${number}`, cents: 11 + number, origin, use }] }
}

/** The three ways in which people write `migrate`. Only the last forgets the fee that the new version adds. */
function migratedContext({ balance, fees }: Code, added: Fee, random: Random): string {
  const fee = `${added.name}: ${added.cents}`
  const names = [
    'cents',
    balance,
    'terms',
    ...fees.filter(({ origin }) => origin !== 'nested').map(({ name }) => name),
  ]
  const listed = names.map(name => `${name}: old.context.${name}`)
  return random.pick([`{ ...old.context, ${fee} }`, `{ ${[...listed, fee].join(', ')} }`, 'old.context'])
}

function withNewVersion(code: Code, random: Random, number: number): Code {
  const added: Fee = { name: `fee${number}`, cents: 11 + number, origin: 'constant', use: 'added' }
  const next = { ...code, version: '2', renamed: {}, fees: [...code.fees, added] }
  // A workflow is upgraded by a replay, which needs its old version.
  if (code.kind === 'workflow') return { ...next, previous: code }
  return {
    ...next,
    migrated: migratedContext(code, added, random),
    ...(random.chance(0.5) && { previous: code }),
  }
}

interface Edit {
  readonly weight: number
  fits(code: Code): boolean
  /** @param number differs for each edit of a story */
  apply(code: Code, random: Random, number: number): Code
}

const isWorkflow = ({ kind }: Code) => kind === 'workflow'

export const EDITS: Readonly<Record<string, Edit>> = {
  'add a field (11, 13)': { weight: 8, fits: () => true, apply: withFee },
  'rewrite the context function (7)': {
    weight: 2,
    fits: code => !isWorkflow(code) && code.shape !== 'literal',
    apply: (code, random) => ({ ...code, prelude: random.weighted({ ...PRELUDES, [code.prelude]: 0 }) }),
  },
  'rename a field (24)': {
    weight: 2,
    fits: code => !isWorkflow(code) && code.balance === 'balance',
    apply: code => ({
      ...code,
      balance: 'points',
      renamed: { ...code.renamed, fields: { balance: 'points' } },
    }),
  },
  'rename a field without the option': {
    weight: 1,
    fits: code => !isWorkflow(code) && code.balance === 'balance',
    apply: code => ({ ...code, balance: 'points' }),
  },
  'declare the rename of a field afterwards': {
    weight: 4,
    fits: code => code.balance === 'points' && code.renamed.fields === undefined,
    apply: code => ({ ...code, renamed: { ...code.renamed, fields: { balance: 'points' } } }),
  },
  'rename a state (24)': {
    weight: 2,
    fits: code => code.kind === 'machine' && code.review === 'review',
    apply: code => ({
      ...code,
      review: 'triage',
      renamed: { ...code.renamed, states: { 'open.review': 'triage' } },
    }),
  },
  'rename a state without the option': {
    weight: 1,
    fits: code => code.kind === 'machine' && code.review === 'review',
    apply: code => ({ ...code, review: 'triage' }),
  },
  "change an event's schema": {
    weight: 3,
    fits: code => code.eventSchema !== 'none',
    apply(code, random) {
      const text = Number(code.eventSchema === 'plain')
      return {
        ...code,
        eventForm: random.weighted<Code['eventForm']>({
          cents: 1,
          amount: 2,
          either: 2,
          text,
          [code.eventForm]: 0,
        }),
      }
    },
  },
  'add a timeout, or change its delay (8, 9, 15)': {
    weight: 3,
    fits: code => code.kind !== 'store',
    apply: code => ({ ...code, timeoutMs: TIMEOUTS_MS.find(ms => ms !== code.timeoutMs) }),
  },
  'add a step that no run has passed (17)': {
    weight: 2,
    fits: isWorkflow,
    apply: (code, _, number) => ({ ...code, lateSteps: [...code.lateSteps, `late${number}`] }),
  },
  'add an earlier step, mostly under patched (18)': {
    weight: 3,
    fits: isWorkflow,
    apply: (code, random, number) => ({
      ...code,
      earlySteps: [{ name: `early${number}`, isPatched: random.chance(0.8) }, ...code.earlySteps],
    }),
  },
  'remove, rename or reorder steps (21 to 23)': {
    weight: 1,
    fits: code => code.earlySteps.length > 1,
    apply(code, random, number) {
      const others = code.earlySteps.slice(0, -1)
      const renamed = [...others, { name: `renamed${number}`, isPatched: false }]
      return { ...code, earlySteps: random.pick([others, renamed, code.earlySteps.toReversed()]) }
    },
  },
  'deploy a new version': { weight: 3, fits: code => code.version === '1', apply: withNewVersion },
}

/** Returns the name of an edit that fits the code. */
export function drawEdit(code: Code, random: Random): string {
  const fitting = Object.entries(EDITS).filter(([, { fits }]) => fits(code))
  return random.weighted(Object.fromEntries(fitting.map(([name, { weight }]) => [name, weight])))
}

/** The input of a new claim, which sets some of the fees that have defaults. */
export function drawInput({ fees }: Code, random: Random): Record<string, unknown> {
  const given = fees.filter(fee => (isDefault(fee) || fee.origin === 'fallback') && random.chance(0.3))
  return {
    ...{ cents: random.between(2, 9), filed: '2025-12-01', day: '2025-12-24', kind: 'claim' },
    ...Object.fromEntries(given.map(({ name }) => [name, 70])),
  }
}
