/**
 * Reads the fields of a context from the source text of its function. That works even if the function throws, but only
 * if its result is an object literal in which each key is written out.
 */

import tokensOf from 'js-tokens'
import type { Outline } from '#actors/model/own-fields.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import { VARIES } from './context-fields.ts'
import { partOf } from './outline.ts'

/** A word, or a pair of brackets with what stands between them. */
type Part = string | { readonly bracket: string; readonly parts: Part[] }

const IGNORED = /^(WhiteSpace|LineTerminatorSequence|\w+Comment)$/
const PLAIN_KEY = /^(["']?)([\w$]+)\1$/

const known = new BoundedMap<string, { readonly fields: Outline }>(1_000)

/** Whether the text proves that the function gives no actor a field beyond `fields`. */
export function namesNoFieldBeyond(fields: Outline, text: string | undefined): boolean {
  if (text === undefined) return false
  const written = (known.get(text) ?? known.keep(text, { fields: fieldsOf(resultIn(text)) })).fields
  return typeof written === 'object' && isWithin(written, fields)
}

function isWithin(written: Outline, fields: Outline | undefined): boolean {
  // An expression that has given an object may give more fields now, as after an edit of a helper.
  if (typeof written !== 'object') return typeof fields === 'string'
  if (typeof fields !== 'object') return false
  return Object.entries(written).every(([name, part]) => isWithin(part, partOf(fields, name)))
}

/** Returns the expression that a function returns, or nothing if its text has several `return` statements. */
function resultIn(text: string): readonly Part[] {
  const parts = partsOf(text)
  const last = parts.at(-1)
  const body = parts.includes('=>') ? parts.slice(parts.indexOf('=>') + 1) : [last]
  if (body.length !== 1 || typeof last !== 'object') return []
  if (last.bracket !== '{') return [last]
  if (text.match(/\breturn\b/g)?.length !== 1 || !last.parts.includes('return')) return []
  return split(last.parts.slice(last.parts.indexOf('return') + 1), ';')[0] ?? []
}

/**
 * Outlines an object literal. Any other expression is `VARIES`, and so is a literal with a spread or a computed key.
 */
function fieldsOf([only, ...more]: readonly Part[]): Outline {
  if (typeof only !== 'object' || more.length > 0) return VARIES
  if (only.bracket === '(') return fieldsOf(only.parts)
  if (only.bracket !== '{') return VARIES
  const fields: [string, Outline][] = []
  for (const [key, colon = ':', ...value] of split(only.parts, ',')) {
    const name = typeof key === 'string' ? PLAIN_KEY.exec(key)?.[2] : undefined
    if (name === undefined || colon !== ':') return VARIES
    fields.push([name, fieldsOf(value)])
  }
  return Object.fromEntries(fields)
}

function split(parts: readonly Part[], separator: string): Part[][] {
  const pieces: Part[][] = [[]]
  for (const part of parts) {
    if (part === separator) pieces.push([])
    else pieces.at(-1)!.push(part)
  }
  return pieces.filter(piece => piece.length > 0)
}

function partsOf(text: string): Part[] {
  const open: Part[][] = [[]]
  for (const { type, value } of tokensOf(text)) {
    if (IGNORED.test(type)) continue
    const parts = open.at(-1)!
    if (type === 'TemplateHead' || ['(', '[', '{'].includes(value)) {
      const group = { bracket: value, parts: [] }
      parts.push(group)
      open.push(group.parts)
    } else if ((type === 'TemplateTail' || [')', ']', '}'].includes(value)) && open.length > 1) open.pop()
    else parts.push(value)
  }
  return open[0]!
}
