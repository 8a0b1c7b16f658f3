/** Finds the verb or document that a request's path and method mean. */
import { type VerbName, verbNames, verbOf } from '../../../actors/contract.js'
import { HEALTH_PATH, METRICS_PATH, OPENAPI_PATH, READY_PATH } from './places.js'
import { HttpRefusal } from './refusal.js'
import { decoded } from './target.js'

/** What the handler serves besides the verbs of the contract. */
export type Document = 'openapi' | 'metrics' | 'healthz' | 'readyz'

export interface Matched {
  readonly what: VerbName | Document
  /** Parameters in the path, decoded. */
  readonly params: Readonly<Record<string, string>>
}

const DOCUMENTS: ReadonlyMap<string, Document> = new Map([
  [OPENAPI_PATH, 'openapi'],
  [METRICS_PATH, 'metrics'],
  [HEALTH_PATH, 'healthz'],
  [READY_PATH, 'readyz'],
])

const routes = verbNames.map(name => ({ name, ...verbOf(name).http }))

/** The methods of a path. */
export interface Place {
  /** For the header `Allow`, including `HEAD` and `OPTIONS`. */
  readonly allow: string
  /** @throws HttpRefusal 405 */
  take(method: string): Matched
}

/** @throws HttpRefusal 404 with all routes; 400 for a segment that is not well-formed. */
export function placeOf(path: string, isLocal: boolean): Place {
  const segments = path.split('/').filter((segment, index, all) => segment !== '' || inside(index, all))
  const here = routes.filter(route => isLocal || route.open === undefined)
  const found = here.filter(({ path, alias = path }) => fits(path, segments) || fits(alias, segments))
  const document = DOCUMENTS.get(path)
  if (found.length === 0 && document === undefined) {
    const places = [...DOCUMENTS.keys()].map(one => `GET ${one}`)
    const known = [...here.map(route => `${route.method} ${route.path}`), ...places]
    throw new HttpRefusal(404, `there is nothing at '${path}': expected one of ${known.join(', ')}`, {
      path,
      known,
    })
  }
  const methods = new Set(document === undefined ? found.map(route => route.method) : ['GET'])
  if (methods.has('GET')) methods.add('HEAD')
  const allow = [...methods, 'OPTIONS'].join(', ')
  return {
    allow,
    take(method) {
      const asked = method === 'HEAD' ? 'GET' : method
      if (document !== undefined && asked === 'GET') return { what: document, params: {} }
      const route = found.find(one => one.method === asked)
      if (route === undefined)
        throw new HttpRefusal(
          405,
          `'${path}' takes ${allow}, not ${method}`,
          { path, allow, method },
          { allow },
        )
      return { what: route.name, params: paramsOf(route.path, segments) }
    },
  }
}

/** Empty segments at the ends are only slashes; in the middle a value is missing. */
function inside(index: number, all: readonly string[]): boolean {
  return index > 0 && index < all.length - 1
}

function fits(template: string, segments: readonly string[]): boolean {
  const parts = template.split('/').filter(part => part !== '')
  return (
    parts.length === segments.length &&
    parts.every((part, index) => (part.startsWith(':') ? segments[index] !== '' : part === segments[index]))
  )
}

function paramsOf(template: string, segments: readonly string[]): Record<string, string> {
  const parts = template.split('/').filter(part => part !== '')
  return Object.fromEntries(
    parts.flatMap((part, index) =>
      part.startsWith(':') ? [[part.slice(1), decoded(part.slice(1), segments[index]!)]] : [],
    ),
  )
}
