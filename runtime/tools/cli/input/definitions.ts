/**
 * Loads the definitions that a user's module exports: JavaScript, or TypeScript through tsx.
 *
 * The module resolves 'xstate' and 'perdure' from its own folder. So that it may use another copy of Perdure, definitions
 * are recognized by a symbol and not by their class.
 */

import { existsSync } from 'node:fs'
import { extname, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { toErrorValue } from '#actors/codec/codec.ts'
import { SetupError } from '#actors/errors/errors.ts'
import { behavior, type Definition } from '#actors/model/definition.ts'
import { type Outbox, outboxDatabase } from '#runtime/addons/outbox/database.ts'
import { isSource, type StreamSource } from '#runtime/addons/source/definition.ts'
import type { Hooks } from '#runtime/core/engine/index.ts'

const TYPESCRIPT = ['.ts', '.mts', '.cts', '.tsx']
const JAVASCRIPT = ['.js', '.mjs', '.cjs']

/** Whether an argument is the path of a module, and not an actor or a type. */
export function isModulePath(text: string): boolean {
  return [...TYPESCRIPT, ...JAVASCRIPT].includes(extname(text)) || /^(\.{1,2})?\//.test(text)
}

/**
 * All definitions that a module exports, by themselves or in a list named `actors`. Older versions that another
 * definition lists as `previous` are left out.
 * @throws SetupError `InvalidDefinition` when it cannot be loaded or exports none.
 */
export async function definitionsOf(module: string): Promise<readonly Definition[]> {
  const exported = await load(module)
  const named = exportedValues(exported).filter(isDefinition)
  const listed = [exported.actors ?? Object(exported.default).actors].flat().filter(isDefinition)
  const found = new Set([...named, ...listed])
  if (found.size === 0)
    throw new SetupError(
      'InvalidDefinition',
      `${module} exports no actor definitions (from defineWorkflow, defineMachine, defineStore or defineAgent)`,
      {
        module,
      },
    )
  const older = new Set([...found].flatMap(definition => definition[behavior].previous))
  const isNewest = (definition: Definition) => !older.has(definition[behavior])
  // If the list has another definition of the same type, the one that is exported by itself wins.
  const own = new Set(named.filter(isNewest))
  const ownTypes = new Set(Array.from(own, ({ type }) => type))
  return [
    ...own,
    ...new Set(listed.filter(definition => isNewest(definition) && !ownTypes.has(definition.type))),
  ]
}

/**
 * The hooks that a module exports. `services` may be a function, so that commands that only need the definitions open
 * no connections.
 * @throws SetupError `InvalidDefinition` when that function throws.
 */
export async function exportedHooks(module: string): Promise<Hooks> {
  const exported = await load(module)
  // A CommonJS module may have its exports only under `default`. A named export takes precedence.
  const { services, aroundActivity, onActorError }: typeof exported = {
    ...(exported.default as object),
    ...exported,
  }
  try {
    const made: unknown = await (typeof services === 'function' ? services() : services)
    return { services: made, aroundActivity, onActorError } as Hooks
  } catch (error) {
    const message = `services() of ${module} failed: ${toErrorValue(error).message}`
    throw new SetupError('InvalidDefinition', message, { module }, error)
  }
}

/** Returns the module's export `outbox`, unless that is something other than an outbox, such as a definition. */
export async function exportedOutbox(module: string): Promise<Outbox | undefined> {
  const exported = await load(module)
  const outbox = (await (exported.outbox ?? Object(exported.default).outbox)) as Outbox | undefined
  // Only a real outbox has the symbol `outboxDatabase`.
  return outbox?.[outboxDatabase] && outbox
}

/** Returns the module's export `sources`, unless that is something other than a list of sources. */
export async function exportedSources(module: string): Promise<readonly StreamSource[] | undefined> {
  const exported = await load(module)
  const sources: unknown = exported.sources ?? Object(exported.default).sources
  return Array.isArray(sources) && sources.some(isSource) ? sources : undefined
}

async function load(module: string): Promise<Record<string, unknown>> {
  const path = resolve(module)
  if (!existsSync(path))
    throw new SetupError('InvalidDefinition', `${module} cannot be loaded: there is no file ${path}`, {
      module,
    })
  try {
    if (TYPESCRIPT.includes(extname(path))) await readTypeScript()
    return await import(pathToFileURL(path).href)
  } catch (error) {
    const because = toErrorValue(error).message
    throw new SetupError('InvalidDefinition', `${module} cannot be loaded: ${because}`, { module }, error)
  }
}

/** Enables TypeScript for both module systems, since the file's package determines which one is used. */
async function readTypeScript(): Promise<void> {
  const [commonJs, modules] = await Promise.all([import('tsx/cjs/api'), import('tsx/esm/api')])
  commonJs.register()
  modules.register()
}

/** Returns the values that a module exports. A CommonJS module may have its exports only under `default`. */
function exportedValues(exported: Record<string, unknown>): unknown[] {
  const { default: value } = exported
  const inside =
    typeof value === 'object' && value !== null && !isDefinition(value) ? Object.values(value) : []
  return [...Object.values(exported), ...inside]
}

function isDefinition(value: unknown): value is Definition {
  return typeof value === 'object' && value !== null && behavior in value
}
