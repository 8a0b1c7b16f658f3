/** The cases of the loads bench: which work, how much of it, and how it arrives. */

export interface Case {
  readonly work:
    | 'events'
    | 'results'
    | 'workflows'
    | 'steps'
    | 'jobs'
    | 'orders'
    | 'verdicts'
    | 'oldOrders'
    | 'pendingCharges'
    | 'recovery'
    | 'minimalOrders'
    | 'plainOrders'
    | 'bareInserts'
  /** Units of work before the measurement, and in it. */
  readonly warmUp: number
  readonly count: number
  /** Default: 128. */
  readonly inFlight?: number
  /** Units arrive at this rate, whether or not the earlier ones have ended. */
  readonly perSecond?: number
  /** The size of a context or a result, as JSON. */
  readonly kb?: number
  readonly hasAttributes?: true
  /** Whether a context has a date. The rows of results always have one. */
  readonly hasDate?: true
  /** Each key sorts after the one before it. Otherwise keys are scattered. */
  readonly hasOrderedKeys?: true
  /** The journal that the case begins with: what that work leaves behind, or that many minimal orders. */
  readonly existing?: { readonly work: Case['work'] | 'fill'; readonly count: number }
  /** The runtime is the only member of a cluster with one NATS server. */
  readonly nats?: { readonly syncAlways: boolean }
}

/** What `against` compares unless cases are named. */
export const COMPARED: Readonly<Record<string, Case>> = {
  'long-lived': { work: 'events', kb: 1, warmUp: 8_000, count: 20_000 },
  'results-100kb': { work: 'results', kb: 100, warmUp: 128, count: 256 },
  member: { work: 'workflows', nats: { syncAlways: false }, warmUp: 6_000, count: 10_000 },
  workflows: { work: 'workflows', warmUp: 8_000, count: 15_000 },
  order: { work: 'orders', warmUp: 3_000, count: 4_000 },
  alone: { work: 'workflows', inFlight: 1, warmUp: 5_000, count: 1_000 },
  queue: { work: 'jobs', warmUp: 8_000, count: 15_000 },
}

const OLD_ORDERS = 36_000
const MINIMAL: Case = { work: 'minimalOrders', warmUp: 5_000, count: 15_000 }
const AMONG_A_MILLION: Case = { ...MINIMAL, existing: { work: 'fill', count: 1_000_000 } }
const LARGE_CONTEXT: Case = { work: 'events', hasAttributes: true, kb: 10, warmUp: 5_000, count: 10_000 }

export const CASES: Readonly<Record<string, Case>> = {
  ...COMPARED,
  'long-lived-small': { ...COMPARED['long-lived']!, kb: 0.1 },
  'results-10kb': { work: 'results', kb: 10, warmUp: 1_000, count: 2_000 },
  'member-fsync': { ...COMPARED.member!, nats: { syncAlways: true } },
  'inline-steps': { ...COMPARED.workflows!, work: 'steps' },
  'context-10kb': LARGE_CONTEXT,
  'context-10kb-date': { ...LARGE_CONTEXT, hasDate: true },
  'context-100kb': { ...LARGE_CONTEXT, kb: 100, warmUp: 1_500, count: 2_500 },
  'old-orders': {
    work: 'oldOrders',
    existing: { work: 'verdicts', count: OLD_ORDERS },
    warmUp: 3_000,
    count: 12_000,
  },
  recovery: {
    work: 'recovery',
    existing: { work: 'pendingCharges', count: OLD_ORDERS },
    warmUp: 0,
    count: OLD_ORDERS,
  },
  minimal: MINIMAL,
  'minimal-ordered': { ...MINIMAL, hasOrderedKeys: true },
  million: AMONG_A_MILLION,
  'million-ordered': { ...AMONG_A_MILLION, hasOrderedKeys: true },
  'order-plain-xstate': { ...COMPARED.order!, work: 'plainOrders' },
  ...Object.fromEntries(
    [250, 500, 1_000].flatMap((perSecond): [string, Case][] => [
      [`verdict-${perSecond}`, { work: 'verdicts', perSecond, warmUp: 3_000, count: 10 * perSecond }],
      [`insert-${perSecond}`, { work: 'bareInserts', perSecond, warmUp: 3_000, count: 4 * perSecond }],
    ]),
  ),
}

/** The argument of program.ts. */
export interface Setting extends Case {
  /** A built checkout of Perdure. */
  readonly build: string
  readonly path: string
  readonly servers?: string | undefined
}

export interface Work {
  /** Does the unit with this number. */
  run(n: number): Promise<unknown>
  /** For units that go on after `run`: resolves once this many have ended. */
  finish?(total: number): Promise<void>
  stop(): Promise<void>
}

export type Figures = Readonly<Record<string, number>>
