/**
 * Checks a call that has waited for its approval against the tool's present schema. The schema gets what the model has sent, since
 * parsing a parsed input would convert it twice. The tool gets the approved values, also where a schema generates new ones each time.
 */
import { isPlainObject } from '#actors/codec/error-fields.ts'
import type { StoredToolPart } from './messages.ts'
import type { Settings } from './settings.ts'
import type { OpenCall } from './state.ts'
import { errorText } from './step-parts.ts'
import { inputAsJson, parsedInput } from './tool-input.ts'

/**
 * Returns the stored input with the defaults that the schema has gained.
 *
 * The call has `unchecked` if it has waited for an approval. Three forms of its input occur here:
 * - `given` is what the model sent. The call keeps it in `unchecked.schemaInput` if the schema changed it.
 * - `input` is what the schema made of `given` at that time, and what was approved.
 * - `parsed` is what the present schema makes of `given`.
 *
 * The message part has a `schemaInput` of its own, which is only a flag here. It is set if the parsed input could not
 * be stored. `input` is then in JSON form, so `parsed` is compared in that form too.
 * @param mayHaveRun whether an earlier attempt may have run the tool, which the error then says
 * @throws Error with a message for the model if the input no longer fits the schema
 */
export async function approvedInput(
  settings: Settings,
  { toolName, unchecked }: OpenCall,
  { input, schemaInput, isEdited }: Partial<Pick<StoredToolPart, 'input' | 'schemaInput' | 'isEdited'>>,
  mayHaveRun = false,
): Promise<unknown> {
  // An approver's own input was checked with the approval.
  if (unchecked === undefined || isEdited || settings.tools?.[toolName] === undefined) return input
  const { schemaInput: given = input } = unchecked
  try {
    const parsed = await parsedInput(settings, toolName, structuredClone(given))
    return completed(input, schemaInput === undefined ? parsed : inputAsJson(parsed), given, 'input')
  } catch (cause) {
    const reason = errorText(cause)
    // If the model were told that the call has not run, it would ask for the same effect again.
    const outcome = mayHaveRun
      ? 'may have taken effect in an interrupted attempt, so check that before you repeat it. It is not run now'
      : 'has not run'
    throw new Error(`the call ${outcome}, since its input no longer fits the tool's schema: ${reason}`, {
      cause,
    })
  }
}

/**
 * Adds the new fields of `parsed` to the approved input. Throws if the schema would now drop or convert a value.
 * @param parsed what the present schema makes of `given`, which is the value that the model sent
 */
function completed(approved: unknown, parsed: unknown, given: unknown, path: string): unknown {
  if (approved === undefined) return parsed
  const below = (value: unknown, key: string | number): unknown =>
    completed(value, Object(parsed)[key], Object(given)[key], `${path}.${key}`)
  if (Array.isArray(approved) && Array.isArray(parsed)) return approved.map(below)
  if (isPlainObject(approved) && isPlainObject(parsed))
    return {
      ...parsed,
      ...Object.fromEntries(Object.entries(approved).map(([key, value]) => [key, below(value, key)])),
    }
  // The type of a value must never change. Beyond that, if the earlier schema left the model's value as it was
  // (`approved === given`), the present schema must do so too. Otherwise the earlier schema made the value, such as a
  // random id, and `parsed` may differ from it.
  if (typeof parsed !== typeof approved || (approved === given && parsed !== given))
    throw new Error(`it would ${parsed === undefined ? 'drop' : 'convert'} ${path}`)
  return approved
}
