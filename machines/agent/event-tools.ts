/** Tools that send events to another actor, offered only while that actor can take them. */

import { type FlexibleSchema, jsonSchema, type Tool, type ToolSet } from 'ai'
import { OptionNames } from '#actors/options/option-names.ts'

export interface EventTool<Fields = object> {
  /** Tells the model what the event does. */
  readonly description?: string
  /** The fields of the event besides `type`. Default: none. */
  readonly inputSchema?: FlexibleSchema<Fields>
  /**
   * Sample fields of the event, used to ask `can` whether the actor would take it. Give them if a guard reads the
   * event's fields.
   */
  readonly example?: Fields
}

const EVENT_TOOL_OPTIONS = new OptionNames<EventTool>(
  'an event of eventTools',
  { description: true, inputSchema: true, example: true },
  {
    // They are passed on to the SDK's tool.
    unlisted: [
      'title',
      'metadata',
      'needsApproval',
      'strict',
      'inputExamples',
      'providerOptions',
      'outputSchema',
      'toModelOutput',
      'onInputStart',
      'onInputDelta',
      'onInputAvailable',
    ],
  },
)

/** The part of an actor's handle that is used. */
interface Target<Event> {
  getSnapshot(): Promise<{ readonly status: string; can(event: never): boolean } | undefined>
  ask(
    event: Event,
    options: { id: string; signal?: AbortSignal },
  ): Promise<{ readonly handled: boolean; readonly snapshot: { readonly value: unknown } }>
}

/** The actor remembers the id of the event that it has not accepted, so a later call needs a new id. */
export class EventNotAcceptedError extends Error {}

/** The key of the method by which `offeredTools` asks an event tool whether its actor can take the event now. */
const isOffered = Symbol('isOffered')
const NO_FIELDS = jsonSchema<object>(
  { type: 'object', properties: {}, additionalProperties: false },
  { validate: () => ({ success: true, value: {} }) },
)

/**
 * Creates tools with which a model can send events to an actor, one tool for each listed event. A tool has its event's
 * name, with `_` in place of characters that providers refuse.
 *
 * The model is offered only the tools whose events the actor `can` take at that moment. A tool call is applied once,
 * even after a crash, and returns the actor's new state value.
 * @param target gives the actor's handle for the key of the agent
 * @example
 * const tools = eventTools(key => runtime.actor(order, key), { CANCEL: { description: 'Cancels the order' } })
 */
export function eventTools<Event extends { type: string }>(
  target: (key: string) => Target<Event>,
  events: NoInfer<{ readonly [One in Event as One['type']]?: EventTool<Omit<One, 'type'>> }>,
): Record<string, Tool<object, { state: unknown }>> {
  for (const options of Object.values(events)) EVENT_TOOL_OPTIONS.assertForSetup(options)
  const tools = Object.entries(events as Record<string, EventTool>).map(
    ([type, { example, ...described }]) => [
      type.replace(/[^\w-]/g, '_'),
      {
        inputSchema: NO_FIELDS,
        ...described,
        async execute(
          fields: object,
          call: { toolCallId: string; abortSignal: AbortSignal; actor: { key: string } },
        ) {
          const options = { id: call.toolCallId, signal: call.abortSignal }
          const { handled, snapshot } = await target(call.actor.key).ask(
            { ...fields, type } as Event,
            options,
          )
          if (!handled)
            throw new EventNotAcceptedError(
              `${type} was not accepted in the state ${JSON.stringify(snapshot.value)}`,
            )
          return { state: snapshot.value }
        },
        async [isOffered](key: string) {
          const snapshot = await target(key).getSnapshot()
          try {
            return snapshot?.status === 'active' && snapshot.can({ ...example, type } as never)
          } catch {
            // A guard needs fields that only the real call has.
            return true
          }
        },
      },
    ],
  )
  return Object.fromEntries(tools)
}

/**
 * Leaves out the event tools whose events their actor cannot take now.
 * @param key the key of the agent
 */
export async function offeredTools(tools: ToolSet, key: string): Promise<ToolSet> {
  const all = Object.entries(tools)
  const offered = await Promise.all(
    all.map(([, tool]) => (tool as { [isOffered]?(key: string): unknown })[isOffered]?.(key) ?? true),
  )
  return Object.fromEntries(all.filter((_, index) => offered[index]))
}
