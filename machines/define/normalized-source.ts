/**
 * Reduces the source of a function to a text that does not depend on the loader. A runtime under plain Node.js and the
 * command line under tsx must take the same file for the same code, or `verify` would excuse every difference as the
 * result of an edit.
 *
 * Node.js replaces types with blanks and keeps the rest. tsx prints the code anew: it drops comments and needless
 * parentheses, respells literals, numbers the variables that shadow others, and wraps functions to keep their names.
 */
import tokensOf, { type Token } from 'js-tokens'
import { BoundedMap } from '#actors/util/bounded-map.ts'

const IGNORED = /^(WhiteSpace|LineTerminatorSequence|\w+Comment)$/
const UNDEFINED: Token = { type: 'IdentifierName', value: 'undefined' }
/** tsx renames a variable `order` that shadows another to `order2`, and the next one to `order3`. */
const APPENDED_NUMBER = /(?<=[a-z_])[2-9]$/
/** The helper by which tsx names a function, as in `__name(() => {}, 'charge')`. */
const NAME_HELPER = '__name'
/** The words after which an operand begins, so that a parenthesis is no call and a sign is no binary operator. */
const BEFORE_OPERAND =
  /^(async|await|case|delete|do|else|in|instanceof|new|of|return|throw|typeof|void|yield)$/
/** Operators, from the one that binds least. The last group has those that apply to a single operand. */
const OPERATORS = [
  '?',
  '?? ||',
  '&&',
  '|',
  '^',
  '&',
  '== != === !==',
  '< > <= >= in instanceof',
  '<< >> >>>',
  '+ -',
  '* / %',
  '**',
  '! . ?.',
]
const PRECEDENCE = new Map(
  OPERATORS.flatMap((group, rank) => group.split(' ').map(operator => [operator, rank] as const)),
)
const UNARY = OPERATORS.length - 1

/** An open bracket, with the words that have followed it. */
interface Group {
  readonly words: string[]
  /** The word before the bracket. */
  readonly after: string
  /** Whether an operand has ended before the bracket, which makes a parenthesis a call. */
  readonly isAfterOperand: boolean
  /** The lowest precedence among the binary operators that stand directly in the brackets. */
  weakest: number
}

/** Definitions share most of their functions, such as the one that XState makes for each `assign`. */
const known = new BoundedMap<string, string>(2_000)

export function normalizedSource(text: string): string {
  return known.get(text) ?? known.keep(text, normalize(text))
}

function normalize(text: string): string {
  const tokens = tokensIn(text)
  const words = tokens.map((token, index) => wordOf(token, tokens[index - 1], tokens[index + 1]))
  const outer: Group[] = []
  let group: Group = { words: [], after: '', isAfterOperand: false, weakest: UNARY }
  for (const [index, word] of words.entries()) {
    const isAfterOperand = endsOperand(tokens[index - 1], tokens[index - 2])
    if (word === '(' || word === '[' || word === '{') {
      outer.push(group)
      group = { words: [], after: words[index - 1] ?? '', isAfterOperand, weakest: UNARY }
    } else if ((word === ')' || word === ']' || word === '}') && outer.length > 0) {
      const inner = group
      group = outer.pop()!
      if (word === ')') closeParenthesis(inner, group, words[index + 1] ?? '')
      else if (inner.after === 'static' && inner.words.length === 0) group.words.pop()
      else group.words.push(`${word === ']' ? '[' : '{'} ${inner.words.join(' ')} ${word}`)
    } else {
      if (isAfterOperand) group.weakest = Math.min(group.weakest, PRECEDENCE.get(word) ?? UNARY)
      addWord(group.words, word)
    }
  }
  return [...outer, group].flatMap(({ words }) => words).join(' ')
}

function tokensIn(text: string): Token[] {
  const tokens: Token[] = []
  for (const token of tokensOf(text)) {
    if (token.value === '0' && tokens.at(-1)?.value === 'void') tokens.splice(-1, 1, UNDEFINED)
    else if (!IGNORED.test(token.type)) tokens.push(token)
  }
  return tokens
}

/** Spells a token in one way: a literal by its value, and a variable without the number that tsx may have appended. */
function wordOf({ type, value }: Token, previous: Token | undefined, next: Token | undefined): string {
  if (type === 'NumericLiteral') return numberOf(value.replaceAll('_', ''))
  if (type === 'StringLiteral' || type === 'NoSubstitutionTemplate')
    return `"${unescaped(value.slice(1, -1))}"`
  // The parts of a template are spelled like strings, with `${` and `}` in place of their inner quotes.
  if (type.startsWith('Template')) return unescaped(value.replace(/^`|`$/g, '"'))
  if (type === 'RegularExpressionLiteral') return constructionOf(value)
  if (type !== 'IdentifierName') return value
  const isKey = next?.value === ':' && (previous?.value === '{' || previous?.value === ',')
  return isKey || isDot(previous) ? unescaped(value) : unescaped(value).replace(APPENDED_NUMBER, '')
}

/** tsx turns some regular expressions into calls of the constructor. */
function constructionOf(literal: string): string {
  const end = literal.lastIndexOf('/')
  const parts = [literal.slice(1, end), literal.slice(end + 1)].filter(part => part !== '')
  return `new RegExp ( "${parts.join('" "')}" )`
}

function numberOf(literal: string): string {
  return literal.endsWith('n') ? `${BigInt(literal.slice(0, -1))}n` : String(Number(literal))
}

const ESCAPE = /\\(?:x(\w{2})|u(\w{4})|u\{(\w+)\}|(.))/gs
const CONTROLS: Readonly<Record<string, string>> = {
  0: '\0',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
}

function unescaped(text: string): string {
  return text.replaceAll('\r\n', '\n').replace(ESCAPE, (whole, byte, unit, point, character) => {
    if (character !== undefined) return character === '\n' ? '' : (CONTROLS[character] ?? character)
    const code = Number(`0x${byte ?? unit ?? point}`)
    // A tagged template may have an escape that names no character.
    return code <= 0x10ffff ? String.fromCodePoint(code) : whole
  })
}

function isDot(token: Token | undefined): boolean {
  return token?.value === '.' || token?.value === '?.'
}

function endsOperand(token: Token | undefined, previous: Token | undefined): boolean {
  if (token === undefined || token.type === 'TemplateHead' || token.type === 'TemplateMiddle') return false
  if (token.type === 'Punctuator') return token.value === ')' || token.value === ']'
  return isDot(previous) || !BEFORE_OPERAND.test(token.value)
}

function addWord(words: string[], word: string): void {
  // Separators are optional in too many places to compare them.
  if (word === ',' || word === ';') return
  const [operand, operator] = [words.at(-2), words.at(-1)]
  // A shorthand property is written out if its variable has been numbered.
  if (operator === ':' && word === operand) words.pop()
  // tsx joins the strings and templates that are added to each other.
  else if (operator === '+' && operand?.endsWith('"') && word.startsWith('"'))
    words.splice(-2, 2, operand.slice(0, -1) + word.slice(1))
  else words.push(word)
}

/** Adds the words of a pair of parentheses to the enclosing group. The pair itself stays only if it has a meaning. */
function closeParenthesis(inner: Group, group: Group, next: string): void {
  if (inner.after === NAME_HELPER) {
    group.words.pop()
    // The last argument is the name. If the first is a single word, the call only follows a declaration.
    if (inner.words.length > 2) for (const word of inner.words.slice(0, -1)) addWord(group.words, word)
  } else if (inner.after === 'then' && inner.words.at(-1)?.includes('"__esModule" in')) {
    // tsx appends this call of `then` to a dynamic import.
    group.words.splice(-2)
  } else if (inner.isAfterOperand ? !isEmptyConstruction(inner, group) : changesOrder(inner, next)) {
    group.words.push(`( ${inner.words.join(' ')} )`)
  } else {
    for (const word of inner.words) addWord(group.words, word)
    group.weakest = Math.min(group.weakest, inner.weakest)
  }
}

/** tsx prints `new Intl.Collator()` without its parentheses. */
function isEmptyConstruction(inner: Group, { words }: Group): boolean {
  let index = words.length - 2
  while (words[index] === '.') index -= 2
  return inner.words.length === 0 && words[index] === 'new'
}

/** Whether an operator beside the parentheses would otherwise take an operand from within them. */
function changesOrder({ weakest, after }: Group, next: string): boolean {
  if (weakest === UNARY) return false
  const before = after === '?' ? undefined : PRECEDENCE.get(after)
  return weakest <= (before ?? -1) || weakest < (PRECEDENCE.get(next) ?? -1)
}
