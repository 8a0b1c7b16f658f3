/**
 * Finds the `using` declarations in the source of a generator. A build for an older target has turned them into `try`
 * statements, whose `finally` block disposes of the resources, and whose `catch` block only notes the error for that.
 */
import tokensOf from 'js-tokens'

/** The code from a `using` keyword to the end of its block. */
export interface UsingScope {
  readonly start: number
  readonly end: number
  /** The offset from which the resource exists. A generator that waits before it is still getting the resource. */
  readonly heldFrom: number
}

interface Token {
  readonly value: string
  readonly isName: boolean
  readonly start: number
  /** The number of open brackets after this token. */
  readonly depth: number
}

const IGNORED = /^(WhiteSpace|LineTerminatorSequence|\w+Comment)$/

export function usingScopesIn(text: string): readonly UsingScope[] {
  if (!text.includes('using')) return []
  const tokens = significantTokens(text)
  return tokens.flatMap((token, index) => {
    if (!isDeclaration(tokens, index)) return []
    const heldFrom = endOfWait(tokens, index) ?? token.start
    return { start: token.start, heldFrom, end: endOfScope(tokens, index) ?? text.length }
  })
}

/** Whether a generator that waits at the offset holds a resource. */
export function holdsResource(scopes: readonly UsingScope[], offset: number): boolean {
  return scopes.some(({ heldFrom, end }) => heldFrom <= offset && offset < end)
}

function significantTokens(text: string): Token[] {
  const tokens: Token[] = []
  let start = 0
  let depth = 0
  for (const { type, value } of tokensOf(text)) {
    if (value === '{' || value === '(') depth++
    else if (value === '}' || value === ')') depth--
    if (!IGNORED.test(type)) tokens.push({ value, isName: type === 'IdentifierName', start, depth })
    start += value.length
  }
  return tokens
}

/** `using` may also be the name of a variable or a property. */
function isDeclaration(tokens: readonly Token[], index: number): boolean {
  const [before, keyword, name, after] = [-1, 0, 1, 2].map(offset => tokens[index + offset])
  if (keyword?.value !== 'using' || before?.value === '.' || before?.value === '?.') return false
  return name?.isName === true && ['=', ':', 'of'].includes(after?.value ?? '')
}

/** For a declaration such as `using lock = yield* locks.acquire(id)`, returns the offset after that call. */
function endOfWait(tokens: readonly Token[], index: number): number | undefined {
  if (tokens[index + 3]?.value !== 'yield') return undefined
  const { depth } = tokens[index]!
  const isOfCall = (token: Token, before: Token) =>
    token.depth > depth || [')', '.'].includes(token.value) || ['*', '.'].includes(before.value)
  return tokens.find((token, at) => at > index + 4 && !isOfCall(token, tokens[at - 1]!))?.start
}

function endOfScope(tokens: readonly Token[], index: number): number | undefined {
  const closing = (from: number) =>
    tokens.findIndex((token, at) => at > from && token.depth < tokens[from]!.depth)
  const end = closing(index)
  if (tokens[end]?.value !== ')') return tokens[end]?.start
  // The declaration is in the head of a `for`. A body without braces is taken to reach the end of the outer block.
  return tokens[closing(tokens[end + 1]?.value === '{' ? end + 1 : end)]?.start
}

/** The `catch` blocks that esbuild, TypeScript, and Babel or SWC write for a `using`, without their white space. */
const LOWERED_CATCHES = [
  /^\{var[\w$]+=[\w$]+,[\w$]+=(true|!0);?\}$/,
  /^\{[\w$]+\.error=[\w$]+[;,][\w$]+\.hasError=(true|!0);?\}$/,
  /^\{[\w$]+\.e=[\w$]+;?\}$/,
]

/** Whether a build has written this `catch` block for a `using`. Its `finally` block then throws the error again. */
export function isCatchOfUsing(block: string): boolean {
  const text = block.replace(/\s/g, '')
  return LOWERED_CATCHES.some(pattern => pattern.test(text))
}
