/**
 * Finds the `try` statements in the source of a generator. A generator does not show whether the `catch` block that would
 * take an error is inside the `finally` block that it is running, or around it; its source does.
 *
 * Only Node's inspector knows the function of a generator object. It is asked within the process, once for each function,
 * and opens no port.
 */
import type { Runtime, Session } from 'node:inspector'
import { createRequire } from 'node:module'
import { runInThisContext } from 'node:vm'
import tokensOf from 'js-tokens'
import { BoundedMap } from '../../actors/util/bounded-map.js'
import { here } from '../../actors/util/here.js'

/** A range of offsets in the source of a function. */
export interface Block {
  readonly start: number
  readonly end: number
}

export interface TryStatement {
  readonly try: Block
  catch?: Block
  finally?: Block & { readonly hasReturn: boolean }
}

export interface GeneratorSource {
  /** Inner statements come before those around them. */
  readonly statements: readonly TryStatement[]
  offsetOf(site: NodeJS.CallSite): number
}

const FUNCTIONS_MAX = 1_000
const sources = new BoundedMap<string, GeneratorSource>(FUNCTIONS_MAX)

/** @param site a position in the generator's function. Undefined if the inspector is not available. */
export function sourceOfGenerator(generator: object, site: NodeJS.CallSite): GeneratorSource | undefined {
  const key = `${site.getScriptHash()}:${site.getEnclosingLineNumber()}:${site.getEnclosingColumnNumber()}`
  const known = sources.get(key)
  if (known !== undefined) return known
  const text = functionTextOf(generator)
  return text === undefined ? undefined : sources.keep(key, parsed(text))
}

export function contains(block: Block | undefined, offset: number): boolean {
  return block !== undefined && block.start <= offset && offset < block.end
}

function parsed(text: string): GeneratorSource {
  const breaks = text.matchAll(/\r\n|[\n\r\u2028\u2029]/g)
  const lineStarts = [0, ...Array.from(breaks, found => found.index + found[0].length)]
  return {
    statements: tryStatementsIn(text),
    offsetOf(site) {
      const line = site.getLineNumber()! - site.getEnclosingLineNumber()!
      const firstColumn = line === 0 ? site.getEnclosingColumnNumber()! : 1
      return lineStarts[line]! + site.getColumnNumber()! - firstColumn
    },
  }
}

interface Bracket {
  readonly start: number
  /** The keyword that the bracket belongs to. */
  readonly after: string
  /** The statement that a `catch` or `finally` continues. */
  readonly statement: TryStatement | undefined
  readonly returnsBefore: number
}

const IGNORED = /^(WhiteSpace|LineTerminatorSequence|\w+Comment)$/

function tryStatementsIn(text: string): readonly TryStatement[] {
  const statements: TryStatement[] = []
  const open: Bracket[] = []
  /** The statement whose block or `catch` parameter ended last, while only its keywords have followed. */
  let statement: TryStatement | undefined
  let previous = ''
  let returns = 0
  let end = 0
  for (const { type, value } of tokensOf(text)) {
    end += value.length
    if (IGNORED.test(type)) continue
    const token = previous === '.' || previous === '?.' ? '' : value
    const [after, continued] = [previous, statement]
    previous = token
    statement = token === 'catch' || token === 'finally' ? continued : undefined
    if (token === 'return') returns++
    else if (value === '{' || value === '(')
      open.push({ start: end - 1, after, statement: continued, returnsBefore: returns })
    else if (value === '}' || value === ')') {
      const bracket = open.pop()
      if (bracket === undefined) continue
      const block = { start: bracket.start, end }
      if (bracket.after === 'try' && value === '}') {
        statement = { try: block }
        statements.push(statement)
      } else if (bracket.statement !== undefined && bracket.after === 'finally')
        bracket.statement.finally = { ...block, hasReturn: returns > bracket.returnsBefore }
      else if (bracket.statement !== undefined && bracket.after === 'catch') {
        statement = bracket.statement
        // After the parameter, the block follows as if the keyword came just before it.
        if (value === ')') previous = 'catch'
        else statement.catch = block
      }
    }
  }
  return statements
}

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
    // Node was built without the inspector, or its permissions deny it.
    return undefined
  } finally {
    session?.disconnect()
    delete global[Symbol.for(HANDOVER)]
  }
}

/** A session with its own thread replies before `post` returns. */
function post<Reply>(session: Session, method: string, parameters: object): Reply {
  let reply: unknown
  session.post(method, parameters, (_, result) => {
    reply = result
  })
  if (reply === undefined) throw new Error(`the inspector did not reply to ${method}`)
  return reply as Reply
}
