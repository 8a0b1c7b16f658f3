/**
 * Stores and restores the input of a tool call, as its schema has parsed it. An input that cannot be stored, such as a
 * `URL` or an instance of a class, is kept as JSON, and is parsed again for the tool.
 */
import { isDeepStrictEqual } from 'node:util'
import { asSchema, type ToolSet, type TypedToolCall, toUIMessageChunk } from 'ai'
import { normalize } from '#actors/codec/codec.ts'
import type { StoredInput } from './messages.ts'
import type { Settings } from './settings.ts'

type Parsers = Pick<Settings, 'tools' | 'experimental_refineToolInput'>

export function storedInput(input: unknown, schemaInput: unknown): StoredInput {
  return isStorable(input) ? { input } : { input: inputAsJson(input), schemaInput }
}

/** Returns the JSON form of an input, in which a bigint becomes a string of its digits. */
export function inputAsJson(input: unknown): unknown {
  return JSON.parse(
    JSON.stringify(input, (_, value) => (typeof value === 'bigint' ? `${value}` : value)) ?? 'null',
  )
}

/** Returns the stored form of the input of a call that the SDK has parsed. */
export function storedInputOf(toolCall: TypedToolCall<ToolSet>): StoredInput {
  const { input } = toolCall
  const given = schemaInputOf(toolCall)
  return 'schemaInput' in given ? storedInput(input, given.schemaInput) : { input }
}

/**
 * Returns what the tool's schema was given, if the schema has changed it. The SDK shows that value only in the chunk
 * that asks for an approval.
 */
export function schemaInputOf(toolCall: TypedToolCall<ToolSet>): Pick<StoredInput, 'schemaInput'> {
  const chunk = toUIMessageChunk({ type: 'tool-approval-request', approvalId: '', toolCall })
  return chunk && 'inputSchemaInput' in chunk ? { schemaInput: chunk.inputSchemaInput } : {}
}

function isStorable(value: unknown): boolean {
  try {
    // The codec takes a bigint, but the model and the page get JSON.
    JSON.stringify(value)
    return isDeepStrictEqual(normalize(value), value)
  } catch {
    return false
  }
}

/** @throws what the schema finds wrong */
export async function parsedInput(settings: Parsers, toolName: string, given: unknown): Promise<unknown> {
  const tool = settings.tools?.[toolName]
  if (tool === undefined) throw new Error(`tool '${toolName}' is no longer available`)
  const checked = await asSchema(tool.inputSchema).validate?.(given)
  if (checked?.success === false) throw checked.error
  const input = checked ? checked.value : given
  const refine = settings.experimental_refineToolInput?.[toolName]
  return refine ? refine(input as never) : input
}

/** The inverse of `storedInput`. */
export async function restoredInput(
  settings: Parsers,
  toolName: string,
  { input, schemaInput }: Partial<StoredInput> = {},
): Promise<unknown> {
  return schemaInput === undefined ? input : parsedInput(settings, toolName, schemaInput)
}
