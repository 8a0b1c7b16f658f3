/**
 * An agent as a machine: it perceives, reasons and acts in a loop until it has an answer.
 *
 *   perceiving   computes a percept from the task and the results of earlier actions
 *   reasoning    computes a thought from the percept: by a function, or by an activity that calls an external service
 *                such as a language model; the journal stores its answer, so a replay does not call it again
 *   acting       runs the action that the thought requests, as an activity, and returns to perceiving
 *   concluded    the thought contained the answer, which is the output
 *
 * It ends after at most `turnsMax` thoughts. If an activity fails for good, the agent ends with its error.
 */
import { activity } from 'perdure'
import { type AnyEventObject, assign, type PromiseActorLogic, setup } from 'xstate'

/** The result of reasoning: the answer, or an action to run first. */
export type Thought<Answer, Action> = { readonly answer: Answer } | { readonly action: Action }

export type AgentOutcome<Answer> =
  | { readonly status: 'concluded'; readonly answer: Answer; readonly turns: number }
  /** No answer after `turnsMax` thoughts. */
  | { readonly status: 'exhausted'; readonly turns: number }

export interface AgentContext<Task, Percept, Answer, Action, Result> {
  readonly task: Task
  /** Results of its actions, oldest first. */
  readonly results: readonly Result[]
  readonly percept: Percept | undefined
  readonly thought: Thought<Answer, Action> | undefined
  readonly turns: number
}

interface AgentParts<Task, Percept, Answer, Action, Result> {
  readonly id: string
  /** Must be a pure function. */
  readonly perceive: (task: Task, results: readonly Result[]) => Percept
  readonly reason:
    | PromiseActorLogic<Thought<Answer, Action>, Percept>
    | ((percept: Percept) => Thought<Answer, Action>)
  /**
   * For the percepts that it `covers`, a pure function takes the place of `reason`, and saves the commit of an
   * activity.
   */
  readonly shortcut?: {
    readonly covers: (percept: Percept) => boolean
    readonly reason: (percept: Percept) => Thought<Answer, Action>
  }
  /** Absent for an agent without actions. */
  readonly act?: PromiseActorLogic<Result, Action>
  readonly turnsMax: number
}

/** In a generic function, XState cannot infer the input and output of each source. */
function anySource(logic: unknown): PromiseActorLogic<unknown, unknown> {
  return logic as PromiseActorLogic<unknown, unknown>
}

/** The machine of an agent. Its input is the task, its output the outcome. */
export function createAgent<Task, Percept, Answer, Action = never, Result = never>(
  parts: AgentParts<Task, Percept, Answer, Action, Result>,
) {
  type Context = AgentContext<Task, Percept, Answer, Action, Result>
  type Thinking = Thought<Answer, Action>
  const { id, perceive, reason, shortcut, act = refusing(id, 'acts'), turnsMax } = parts
  const keepResult = ({ results }: Context, result: Result) => ({ results: [...results, result] })
  /** The transition that thinks with the shortcut's function and skips `reasoning`, for a percept that it covers. */
  const byShortcut = ({ covers, reason }: NonNullable<typeof shortcut>) => ({
    guard: ({ context }: { context: Context }) => covers(context.percept!),
    target: 'weighing',
    actions: assign<Context, AnyEventObject, undefined, AnyEventObject, never>(({ context }) =>
      keepThought(context, reason(context.percept!)),
    ),
  })
  return setup({
    types: {} as { input: Task; context: Context; output: AgentOutcome<Answer> },
    actors: {
      // If `reason` is a plain function, `reasoning` calls it directly, and the placeholder is never invoked.
      reason: anySource(typeof reason === 'function' ? refusing(id, 'asks') : reason),
      act: anySource(act),
    },
    guards: {
      hasAnswer: ({ context }: { context: Context }) =>
        context.thought !== undefined && 'answer' in context.thought,
      isExhausted: ({ context }: { context: Context }) => context.turns >= turnsMax,
    },
  }).createMachine({
    id,
    initial: 'perceiving',
    context: ({ input }) => ({ task: input, results: [], percept: undefined, thought: undefined, turns: 0 }),
    output: ({ context }) => outcomeOf(context),
    states: {
      perceiving: {
        entry: assign({ percept: ({ context: { task, results } }) => perceive(task, results) }),
        always: shortcut ? [byShortcut(shortcut), 'reasoning'] : 'reasoning',
      },
      reasoning:
        typeof reason === 'function'
          ? {
              always: {
                target: 'weighing',
                actions: assign(({ context }) => keepThought(context, reason(context.percept as Percept))),
              },
            }
          : {
              invoke: {
                src: 'reason',
                input: ({ context }: { context: Context }) => context.percept,
                onDone: {
                  target: 'weighing',
                  actions: assign(({ context, event }) => keepThought(context, event.output as Thinking)),
                },
              },
            },
      // Looks at the latest thought, and either ends the agent or runs the action that the thought requests.
      weighing: {
        always: [
          { guard: 'hasAnswer', target: 'concluded' },
          { guard: 'isExhausted', target: 'exhausted' },
          'acting',
        ],
      },
      acting: {
        invoke: {
          src: 'act',
          input: ({ context }: { context: Context }) => (context.thought as { action: Action }).action,
          onDone: {
            target: 'perceiving',
            actions: assign(({ context, event }) => keepResult(context, event.output as Result)),
          },
        },
      },
      concluded: { type: 'final' },
      exhausted: { type: 'final' },
    },
  })
}

function keepThought<Thinking>({ turns }: { readonly turns: number }, thought: Thinking) {
  return { thought, turns: turns + 1 }
}

function outcomeOf<Answer, Action>(context: {
  readonly thought: Thought<Answer, Action> | undefined
  readonly turns: number
}): AgentOutcome<Answer> {
  const { thought, turns } = context
  return thought !== undefined && 'answer' in thought
    ? { status: 'concluded', answer: thought.answer, turns }
    : { status: 'exhausted', turns }
}

/** Replaces a part that the agent does not have; it always fails. */
function refusing(id: string, what: string): PromiseActorLogic<never> {
  return activity<never>(
    () => Promise.reject(new Error(`agent '${id}' ${what}, but has no function for it`)),
    {
      retry: { attempts: 1 },
    },
  )
}
