/**
 * Reads the JSON of `toJson` and `toEventJson` back into values. Only for text that is known to be tagged: users' JSON
 * is not.
 */

import { setOwn } from '../util/objects.ts'
import { reviveJsonBlobs } from './blob.ts'
import { decodeBuiltIn, isBuiltInType } from './built-in-classes.ts'
import { opaqueEntries } from './classes.ts'
import { assemble } from './special.ts'

export function fromTaggedJson(json: string): unknown {
  const parsed: unknown = JSON.parse(json)
  return json.includes('"$') ? revive(parsed) : parsed
}

function revive(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(revive)
  const fields = value as Readonly<Record<string, unknown>>
  // A key with one `$` is a tag, as in `{"$date":…}`. An ordinary key that begins with `$` was written with two.
  const tag = Object.keys(fields).find(key => key.startsWith('$') && !key.startsWith('$$'))
  if (tag !== undefined) return reviveTagged(tag.slice(1), fields[tag], fields)
  const object = {}
  for (const [key, field] of Object.entries(fields))
    setOwn(object, key.startsWith('$') ? key.slice(1) : key, revive(field))
  return object
}

function reviveTagged(kind: string, parts: unknown, fields: Readonly<Record<string, unknown>>): unknown {
  if (isBuiltInType(kind)) {
    const isBase64 = kind === 'Float16Array' && typeof parts === 'string'
    return decodeBuiltIn(kind, isBase64 ? Buffer.from(parts, 'base64') : parts) ?? parts
  }
  switch (kind) {
    case 'undefined':
      return undefined
    case 'number':
      return Number(parts)
    case 'date':
      return assemble(kind, Date.parse(parts as string))
    case 'class':
      return assemble('bare', opaqueEntries(parts as string, revive(fields.value)))
    case 'blob':
      return reviveJsonBlobs(fields)
    case 'ref':
      return assemble(kind, fields.instance === undefined ? parts : [parts, fields.instance])
    case 'bigint':
      return assemble(kind, parts)
    default:
      // Bytes and typed arrays are written in base64. The parts of the other kinds, such as maps, are tagged JSON
      // again.
      return assemble(kind, typeof parts === 'string' ? Buffer.from(parts, 'base64') : revive(parts))
  }
}
