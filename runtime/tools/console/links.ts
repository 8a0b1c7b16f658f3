/** The link of each view, and the page's current location. Both are in the fragment of the URL: `#/find?type=order`. */
import { computed, signal } from '@preact/signals'

type Parameters = Readonly<Record<string, string | number | boolean | undefined>>

/** What Find shows. `q` is the text of its box: `customer=ann o-12`. */
export type FindParameters = Partial<
  Record<'type' | 'state' | 'tag' | 'status' | 'version' | 'order' | 'q' | 'problem', string>
> & {
  readonly retrying?: boolean
}

export const href = {
  problems: (parameters: Parameters = {}) => linkTo('/problems', parameters),
  find: (parameters: FindParameters = {}) => linkTo('/find', parameters),
  /** @param address as the API gives it, percent-encoded */
  actor: (address: string, parameters: Parameters = {}) => linkTo(`/actors/${address}`, parameters),
  types: () => '#/types',
  type: (type: string, parameters: Parameters = {}) =>
    linkTo(`/types/${encodeURIComponent(type)}`, parameters),
  schedules: () => '#/schedules',
  batches: () => '#/batches',
  system: () => '#/system',
  audit: (parameters: Parameters = {}) => linkTo('/audit', parameters),
}

const fragment = signal(location.hash)
addEventListener('hashchange', () => {
  fragment.value = location.hash
})

/** The path of the current view, still percent-encoded. */
export const path = computed(() => fragment.value.slice(1).split('?', 1)[0] || '/')

/** The parameters of the current view. A component that reads them is rendered again when they change. */
export const parameters = computed(() => {
  const given = new URLSearchParams(/\?(.*)/.exec(fragment.value)?.[1])
  return new URLSearchParams([...given].filter(([, value]) => value !== ''))
})

export function navigate(link: string, { replace = false } = {}): void {
  // `hashchange` comes some time after a click. A view that was left meanwhile must not replace the link of the next.
  if (replace && location.hash !== fragment.peek()) return
  history[replace ? 'replaceState' : 'pushState'](null, '', link)
  fragment.value = location.hash
}

/** Changes parameters of the current view; undefined removes one. By default this adds no step to the browser's history. */
export function setParameters(changes: Parameters, { replace = true } = {}): void {
  navigate(linkTo(path.value, { ...Object.fromEntries(parameters.value), ...changes }), { replace })
}

function linkTo(view: string, given: Parameters): string {
  const search = new URLSearchParams()
  for (const [name, value] of Object.entries(given))
    if (value !== undefined && value !== '') search.set(name, String(value))
  return search.size === 0 ? `#${view}` : `#${view}?${search}`
}
