/**
 * Finds the source of a generator, for its `try` statements. A generator does not show whether the `catch` block that would take an
 * error is inside the `finally` block that it is running, or around it; its source does.
 *
 * Only Node's inspector knows the function of a generator object. It is asked within the process, once for each function, and opens no
 * port. Bun has no such inspector, but its positions refer to the file as it was written, so there the file is read.
 */
import type { Runtime, Session } from 'node:inspector'
import { createRequire } from 'node:module'
import { runInThisContext } from 'node:vm'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import { here } from '#actors/util/here.ts'
import { fileText, lineStartsIn, offsetInFile } from '../common/call-sites.ts'
import { WorkflowMistake } from './steps.ts'
import { contains, generatorAround, type TryStatement, tryStatementsIn } from './try-statements.ts'
import { type UsingScope, usingScopesIn } from './using-scopes.ts'

export interface GeneratorSource {
  /** Inner statements come before those around them. */
  readonly statements: readonly TryStatement[]
  readonly usingScopes: readonly UsingScope[]
  /** Returns the name or keyword that begins at an offset. */
  wordAt(offset: number): string | undefined
  /** Converts a position from a stack trace to an offset in the function's source, as `statements` use them. */
  offsetOf(site: NodeJS.CallSite): number
  /** Whether `site` is in this function. `own` is any position that is known to be in it. */
  has(site: NodeJS.CallSite, own: NodeJS.CallSite): boolean
}

const FUNCTIONS_MAX = 1_000
const sources = new BoundedMap<string, GeneratorSource>(FUNCTIONS_MAX)

/**
 * Returns the parsed source of a generator's function, or undefined if Node's inspector is not available.
 * @param site a `yield*` in the generator's function
 * @throws WorkflowMistake if, under Bun, the source file cannot be read
 */
export function sourceOfGenerator(generator: object, site: NodeJS.CallSite): GeneratorSource | undefined {
  // Only V8's call sites have `getScriptHash`, so a call site without it comes from Bun.
  if (!('getScriptHash' in (site as object))) return sourceInFile(site)
  const key = functionOf(site)
  const known = sources.get(key)
  if (known !== undefined) return known
  const text = functionTextOf(generator)
  return text === undefined ? undefined : sources.keep(key, parsed(text))
}

function functionOf(site: NodeJS.CallSite): string {
  return `${site.getScriptHash()}:${site.getEnclosingLineNumber()}:${site.getEnclosingColumnNumber()}`
}

function partsOf(text: string): Pick<GeneratorSource, 'statements' | 'usingScopes' | 'wordAt'> {
  return {
    statements: tryStatementsIn(text),
    usingScopes: usingScopesIn(text),
    wordAt: offset => /^[\w$]+/.exec(text.slice(offset))?.[0],
  }
}

function parsed(text: string): GeneratorSource {
  const lineStarts = lineStartsIn(text)
  return {
    ...partsOf(text),
    has: (site, own) => functionOf(site) === functionOf(own),
    offsetOf(site) {
      // The text begins where the function does, which may be in the middle of a line. Columns count from 1.
      const line = site.getLineNumber()! - site.getEnclosingLineNumber()!
      const firstColumn = line === 0 ? site.getEnclosingColumnNumber()! : 1
      return lineStarts[line]! + site.getColumnNumber()! - firstColumn
    },
  }
}

function sourceInFile(site: NodeJS.CallSite & { getScriptId?(): unknown }): GeneratorSource {
  const file = site.getFileName() ?? ''
  const key = `${file}:${site.getScriptId?.()}:${site.getLineNumber()}:${site.getColumnNumber()}`
  const known = sources.get(key)
  if (known !== undefined) return known
  const text = fileText(file)
  const lineStarts = lineStartsIn(text)
  const body = generatorAround(text, offsetInFile(site, lineStarts))
  if (body === undefined)
    throw new WorkflowMistake(
      `under Bun, the finally blocks of a stopped workflow need its source, but ${file} is missing, has changed since it was loaded, or was compiled for ES5: deploy that file with its generators, and restart the process`,
    )
  return sources.keep(key, {
    ...partsOf(text.slice(body.start, body.end)),
    has: at => at.getFileName() === file && contains(body, offsetInFile(at, lineStarts)),
    offsetOf: at => offsetInFile(at, lineStarts) - body.start,
  })
}

/** The inspector can only evaluate source text, so the generator is passed to it in a global under this symbol. */
const HANDOVER = 'perdure.generator'

function functionTextOf(generator: object): string | undefined {
  // The inspector evaluates in the main context, which is not the one of this module under Jest.
  const global: Record<symbol, unknown> = runInThisContext('globalThis')
  let session: Session | undefined
  try {
    global[Symbol.for(HANDOVER)] = generator
    const inspector: { Session: typeof Session } = createRequire(here)('node:inspector')
    session = new inspector.Session()
    session.connect()
    const { result } = post<Runtime.EvaluateReturnType>(session, 'Runtime.evaluate', {
      expression: `globalThis[Symbol.for('${HANDOVER}')]`,
    })
    const { internalProperties } = post<Runtime.GetPropertiesReturnType>(session, 'Runtime.getProperties', {
      objectId: result.objectId,
      ownProperties: true,
    })
    return internalProperties?.find(({ name }) => name === '[[GeneratorFunction]]')?.value?.description
  } catch {
    // Node was built without the inspector.
    return undefined
  } finally {
    session?.disconnect()
    delete global[Symbol.for(HANDOVER)]
  }
}

/** Sends a request to the inspector. The session is connected to this same thread, so the reply comes synchronously. */
function post<Reply>(session: Session, method: string, parameters: object): Reply {
  let reply: unknown
  session.post(method, parameters, (_, result) => {
    reply = result
  })
  if (reply === undefined) throw new Error(`the inspector did not reply to ${method}`)
  return reply as Reply
}
