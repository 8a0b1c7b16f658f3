/** The response of the verb `definition`: a type's chart, its schemas and what it can invoke, as data. */

import { array, boolean, type Described, described, integer, object, oneOf, string, typed } from './schema.ts'

/** A JSON Schema of draft 2020-12. */
export type JsonSchema = Readonly<Record<string, unknown>>

/** In the schema of a `Date` or a `bigint`, for which JSON Schema has no type: `date` or `bigint`. */
export const TAG_KEYWORD = 'x-perdure-tag'

export interface ChartState {
  /** Keys from the root, joined by dots, as the filter `state` takes them. Empty for the root. */
  readonly path: string
  readonly key: string
  readonly type: 'atomic' | 'compound' | 'parallel' | 'final' | 'history'
  readonly isDeepHistory?: true
  readonly children: readonly ChartState[]
  /** Path of the child that is entered first. */
  readonly initial?: string
  readonly invokes: readonly string[]
  readonly transitions: readonly ChartTransition[]
}

export interface ChartTransition {
  /** The event's type; empty for an eventless transition. */
  readonly event: string
  /** What causes it, for display: an event type, `after 1000 ms`, `done charge`. */
  readonly label: string
  readonly guard?: string
  /** Milliseconds, or the name of a delay. */
  readonly delay?: number | string
  /** Paths; empty when the state does not change. */
  readonly targets: readonly string[]
}

const jsonSchema = typed<JsonSchema>({ type: 'object' })

const SourceView = object(
  { name: string, kind: oneOf('activity', 'ask', 'start', 'child') },
  {
    isEach: described(boolean, 'It runs once for each item of an array.'),
    /** Absent: no limit, or not known. */
    attempts: typed<number>({ type: 'integer' }),
    attemptMs: typed<number>({ type: 'number' }),
    queue: described(string, "'*' if a function of the input names it."),
    actorType: described(string, 'The type that it asks or starts.'),
  },
)
export type SourceView = Described<typeof SourceView>

export const DefinitionView = object(
  {
    type: string,
    version: string,
    kind: oneOf('machine', 'store', 'workflow', 'agent', 'unknown'),
    hasCode: described(boolean, 'False if it was read from the journal, which holds no schemas.'),
    events: array(
      object(
        { type: string },
        { schema: described(jsonSchema, 'Of its fields besides `type`. Absent if none is known.') },
      ),
    ),
    activities: described(array(SourceView), 'What it can invoke.'),
    selectors: array(string),
    versions: described(array(string), 'The registered versions of the type, the newest first.'),
  },
  {
    chart: described(
      typed<ChartState>({ type: 'object' }),
      'The root state. For a workflow or an agent: what it can wait for, without transitions.',
    ),
    input: described(jsonSchema, 'Absent without a schema that implements Standard JSON Schema.'),
    cleansUp: described(boolean, 'Whether a cancellation runs its code. Absent without the code.'),
    cancelEvent: described(string, 'The type of the event that a cancellation sends it.'),
    defersCancel: described(boolean, 'Present, and true, if `defer` lists that event.'),
    undoCount: described(
      integer,
      'Only for `withUndoCount`: how many compensations a cancellation would run.',
    ),
    convertedInput: described(array(string), 'Only for `withConverted`.'),
  },
)
export type DefinitionView = Described<typeof DefinitionView>
