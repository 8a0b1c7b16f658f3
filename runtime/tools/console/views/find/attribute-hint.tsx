/** Says so if a search finds nothing because no actor has one of its attributes, and offers the name that was probably meant. */
import { nearMiss } from '#actors/util/similar-names.ts'
import { call } from '../../api/client.ts'
import { useLoaded } from '../../api/queries.ts'
import { href, parameters } from '../../links.ts'
import { useTypeNames } from '../../ui/select.tsx'
import { Notice } from '../../ui/states.tsx'
import { Text } from '../../ui/text.tsx'
import { wordsOf } from './search.ts'

const NAMES_MAX = 100

export function AttributeHint({ type }: { type: string | undefined }) {
  const all = useTypeNames()
  const types = type === undefined ? all : [type]
  const text = parameters.value.get('q') ?? ''
  // The prefix `undefined` asks for all names. The runtime may cut that list, so each name in the search is also looked
  // up as a prefix of its own.
  const prefixes = [undefined, ...new Set(wordsOf(text).flatMap(({ attribute }) => attribute ?? []))]
  const load = (signal: AbortSignal) =>
    Promise.all(
      types.flatMap(type =>
        prefixes.map(prefix => call('suggest', { type, prefix, limit: NAMES_MAX }, signal)),
      ),
    )
  const found = useLoaded(['attributes', types, prefixes], load, {
    everyMs: 10_000,
    enabled: types.length > 0,
  }).data
  // A list that has reached the limit may lack names, so no attribute can be called unknown.
  if (found === undefined || found.some(({ attributes }) => attributes.length >= NAMES_MAX)) return null
  const names = [...new Set(found.flatMap(({ attributes }) => attributes))]
  const unknown = wordsOf(text).find(({ attribute }) => attribute !== undefined && !names.includes(attribute))
  if (unknown?.attribute === undefined) return null
  const { attribute, start } = unknown
  const meant = nearMiss(attribute, names)
  const q = `${text.slice(0, start)}${meant}${text.slice(start + attribute.length)}`
  return (
    <Notice tone="warning">
      <Text>{`No ${type ?? 'actor'} has the attribute '${attribute}'.`}</Text>{' '}
      {meant === undefined ? (
        names.length > 0 && <Text>{`There are: ${names.join(', ')}.`}</Text>
      ) : (
        <a class="button button-small" href={href.find({ ...Object.fromEntries(parameters.value), q })}>
          <Text>{`Did you mean ${meant}?`}</Text>
        </a>
      )}
    </Notice>
  )
}
