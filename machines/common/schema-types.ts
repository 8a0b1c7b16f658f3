/**
 * The types that a definition takes from its `input`, `events` and `replies` schemas. Senders pass a schema's `input` side, and
 * the actor's code gets its `output` side. Without a schema, each type stays as it was declared or inferred.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyStateMachine, EventObject, StateMachine } from 'xstate'

export type AnySchema = StandardSchemaV1

/** Schemas by event type. */
export type AnySchemas = Readonly<Record<string, StandardSchemaV1>>

type Side = 'input' | 'output'

/** One side of the schema, or `Otherwise` if there is no schema. */
export type SchemaType<Schema, Of extends Side, Otherwise> = [Schema] extends [StandardSchemaV1]
  ? NonNullable<Schema['~standard']['types']>[Of]
  : Otherwise

/** The input that senders pass. It may be left out if the schema accepts undefined. */
export type SentInput<Schema, Otherwise> = [Schema] extends [StandardSchemaV1]
  ? // biome-ignore lint/suspicious/noConfusingVoidType: `void` lets `start()` be called without an argument
    SchemaType<Schema, 'input', never> | (undefined extends SchemaType<Schema, 'input', never> ? void : never)
  : Otherwise

/**
 * The fields that a schema adds to an event. zod types an empty object as `Record<string, never>`, which would not
 * admit the event's `type`, so that adds nothing.
 */
type FieldsIn<Value> = Value extends Record<string, never> ? unknown : Value

type Flat<Value> = Value extends unknown ? { [Key in keyof Value]: Value[Key] } : never

/** The event of a type with the fields of its schema. */
export type SchemaEvent<Type, Schema, Of extends Side> = Flat<
  { type: Type } & FieldsIn<SchemaType<Schema, Of, unknown>>
>

/** The events that have a schema, and those of `Declared` that have none. */
export type SchemaEvents<Schemas, Of extends Side, Declared extends EventObject> = [Schemas] extends [
  AnySchemas,
]
  ? Extract<
      | { [Type in keyof Schemas & string]: SchemaEvent<Type, Schemas[Type], Of> }[keyof Schemas & string]
      | (string extends Declared['type'] ? never : Exclude<Declared, { type: keyof Schemas }>),
      EventObject
    >
  : Declared

/** One side of the schema of each event type. */
export type SchemaTypes<Schemas, Of extends Side> = [Schemas] extends [AnySchemas]
  ? { [Type in keyof Schemas]: SchemaType<Schemas[Type], Of, unknown> }
  : Record<never, never>

/** Constrains each schema to return an event that the machine declares. */
export type SchemasFor<Schemas, Event extends EventObject> = {
  readonly [Type in keyof Schemas]: string extends Event['type']
    ? unknown
    : Type extends Event['type']
      ? StandardSchemaV1<unknown, FieldsOf<Event, Type>>
      : 'not an event type of the actor'
}

type FieldsOf<Event, Type> = Event extends { type: infer Own }
  ? Type extends Own
    ? Omit<Event, 'type'>
    : never
  : never

/**
 * The event types that a descriptor such as `order.*` matches. The plain type `string` matches none, since it does not
 * say which descriptors were given.
 */
type TypesOf<Descriptor> = string extends Descriptor
  ? never
  : Descriptor extends `${infer Prefix}.*`
    ? Prefix | `${Prefix}.${string}`
    : Descriptor extends '*'
      ? string
      : Descriptor

type ExternalEvents<Event, Internal> = [Internal] extends [never]
  ? Event
  : Exclude<Event, { type: TypesOf<Internal> }>

/**
 * The machine with the input and events that senders pass. Without schemas, internal events and `emitChanges`, it is
 * the machine itself.
 */
export type MachineForSenders<
  Machine extends AnyStateMachine,
  InputSchema,
  EventSchemas,
  Internal = never,
  AlsoEmitted extends EventObject = never,
> = [InputSchema | EventSchemas | Internal | AlsoEmitted] extends [undefined]
  ? Machine
  : Machine extends StateMachine<
        infer Context,
        infer Event,
        infer Children,
        infer Actor,
        infer Action,
        infer Guard,
        infer Delay,
        infer Value,
        infer Tag,
        infer Input,
        infer Output,
        infer Emitted,
        infer Meta,
        infer States
      >
    ? StateMachine<
        Context,
        ExternalEvents<SchemaEvents<EventSchemas, 'input', Event>, Internal>,
        Children,
        Actor,
        Action,
        Guard,
        Delay,
        Value,
        Tag,
        SentInput<InputSchema, Input>,
        Output,
        Emitted | AlsoEmitted,
        Meta,
        States
      >
    : never
