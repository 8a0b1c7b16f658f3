/**
 * Distinguishes an edit of a function from another build of it. Type stripping, compilers, bundlers and minifiers all change its text, so a
 * hash of the text cannot.
 *
 * A profile holds what builds keep: the **shape**, which is the sequence of keywords, operators and kinds of literals, and the values
 * of the **literals**. No build changes a literal and keeps the shape. A minifier does change the shape, so another shape counts only
 * if neither text has a sign of such rewriting. In doubt a function is not edited: whether it still fits is for a replay to say.
 */

import tokensOf from 'js-tokens'
import { digest } from '../../actors/codec/digest.js'

const HASH_CHARS = 8
const SHORT_NAME_CHARS_MAX = 2
const LITERAL = '#'

const IGNORED = /^(WhiteSpace|LineTerminatorSequence|\w+Comment)$/
/** Builds add and remove these. */
const SEPARATORS = new Set('( ) { } ; , : . ... var let const function'.split(' '))
const KEYWORDS = new Set(
  'if else for while do switch case break continue return throw try catch finally yield await new typeof instanceof in of delete'.split(
    ' ',
  ),
)
/** What builds replace or translate, and the names of their helpers. */
const REWRITTEN_NAME = /^(class|using|process|window|import|require|_[a-z]|__(?!name$).*)$/
/** Expressions that builds compute, and what they make of `?.` and `??`. */
const REWRITTEN_TEXT = /# ([-+*/%]|\*\*|<<|[=!]==?) #|! #|\( # (&&|\|\||\?)|(void #|null) \?|\? void #/

interface Token {
  readonly kind: 'name' | 'literal' | 'other'
  readonly text: string
}

/** The profile of a function's text, as a short string. */
export function profileOf(text: string): string {
  const all = tokensIn(text)
  const tokens = withoutInsertions(all)
  const shape = tokens.flatMap(({ kind, text }) => {
    if (kind === 'literal') return LITERAL
    return SEPARATORS.has(text) || (kind === 'name' && !KEYWORDS.has(text)) ? [] : text
  })
  const literals = tokens.flatMap(({ kind, text }) => (kind === 'literal' ? text : [])).sort()
  const hashes = [shape, literals].map(part => digest(part).slice(0, HASH_CHARS))
  return [...hashes, mayBeRewritten(all) ? 'r' : ''].join('.')
}

/** Compares the profiles of two definitions with the same structure: those of their functions, separated by spaces. */
export function isEdited(before: string, now: string): boolean {
  const [earlier, later] = [before.split(' '), now.split(' ')]
  if (earlier.length !== later.length) return false
  return earlier.some((profile, index) => {
    const [shape, literals, isRewritten] = profile.split('.')
    const [shapeNow, literalsNow, isRewrittenNow] = later[index]!.split('.')
    return shape === shapeNow ? literals !== literalsNow : !isRewritten && !isRewrittenNow
  })
}

function tokensIn(text: string): Token[] {
  return [...tokensOf(text)].flatMap(({ type, value }): Token | [] => {
    if (IGNORED.test(type)) return []
    if (type === 'NumericLiteral')
      return { kind: 'literal', text: String(Number(value.replace(/_|n$/g, ''))) }
    if (type === 'StringLiteral' || type.includes('Template'))
      return { kind: 'literal', text: `'${unescaped(value.slice(1, value.endsWith('${') ? -2 : -1))}` }
    if (value === 'true' || value === 'false') return { kind: 'literal', text: value }
    if (type === 'IdentifierName' || type === 'PrivateIdentifier') return { kind: 'name', text: value }
    return { kind: 'other', text: type === 'RegularExpressionLiteral' ? '//' : value }
  })
}

/** Builds choose their own quotes and escapes, so only letters, digits and punctuation of ASCII are kept. */
function unescaped(content: string): string {
  return content
    .replace(
      /\\(?:u\{(\w+)\}|u(\w{4})|x(\w{2})|([bfnrtv0])|([\s\S]))/g,
      (_, long, unit, byte, control, other) =>
        control === undefined
          ? (other ?? String.fromCharCode(Math.min(0xffff, Number.parseInt(long ?? unit ?? byte, 16))))
          : '',
    )
    .replace(/[^ -~]/g, '')
}

/** Leaves out `void 0` for `undefined`, the zero of an imported `(0, module.name)()`, and the string of esbuild's `__name(f, 'f')`. */
function withoutInsertions(tokens: readonly Token[]): Token[] {
  const kept: Token[] = []
  const callees: (string | undefined)[] = []
  for (const [index, token] of tokens.entries()) {
    const [before, after] = [tokens[index - 1]?.text, tokens[index + 1]?.text]
    if (token.text === '(') callees.push(before)
    if (token.text === ')' && callees.pop() === '__name') kept.pop()
    const isZero = token.text === '0' && (before === 'void' || (before === '(' && after === ','))
    if (!isZero && token.text !== 'void') kept.push(token)
  }
  return kept
}

/** Whether the text looks minified, or has something that builds rewrite. */
function mayBeRewritten(tokens: readonly Token[]): boolean {
  const variables: string[] = []
  for (const [index, { kind, text }] of tokens.entries()) {
    if (kind !== 'name' || tokens[index - 1]?.text === '.') continue
    const [next, member] = [tokens[index + 1]?.text, tokens[index + 2]?.text ?? '']
    const isGlobal = text in globalThis
    const isOfEnum = !isGlobal && next === '.' && /^[A-Z]/.test(text) && /^[A-Z]/.test(member)
    if (isOfEnum || REWRITTEN_NAME.test(text)) return true
    const isKeyword = KEYWORDS.has(text) || SEPARATORS.has(text) || text === 'void' || text === 'null'
    const isOwnName = index < 2 && next === '('
    if (!isGlobal && !isKeyword && !isOwnName && next !== ':') variables.push(text)
  }
  const short = variables.filter(name => name.length <= SHORT_NAME_CHARS_MAX)
  const outline = tokens.map(({ kind, text }) => (kind === 'literal' ? LITERAL : text)).join(' ')
  return 2 * short.length >= variables.length || REWRITTEN_TEXT.test(outline)
}
