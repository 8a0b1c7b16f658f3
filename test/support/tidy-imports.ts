/**
 * Tidy rules on imports: which folder may import which, which package may be used where, and that no module imports itself.
 * Type-only imports count too, except for cycles within test/.
 */
import type { Finding, ImportFact, Source } from './tidy-source.js'

/** The folders of the product's source code. */
export const folders = ['actors', 'machines', 'journal', 'cluster', 'runtime'] as const

/** Which other folders each may import from. */
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  actors: [],
  machines: ['actors'],
  journal: ['actors'],
  cluster: ['actors'],
  runtime: ['actors', 'machines', 'journal', 'cluster'],
  examples: [],
  test: [...folders, 'examples'],
}

/** Packages that only one folder may use, so that each can be replaced in one place. */
const OWNED: readonly { package: RegExp; owner: string; typesAlsoIn: readonly string[] }[] = [
  { package: /^(xstate|@xstate\/store)(\/|$)/, owner: 'machines', typesAlsoIn: ['actors', 'runtime'] },
  { package: /^ai$/, owner: 'machines', typesAlsoIn: [] },
  { package: /^better-sqlite3$/, owner: 'journal', typesAlsoIn: [] },
  { package: /^@nats-io\//, owner: 'cluster', typesAlsoIn: [] },
]

/** Examples that are not shipped in the package, and so may use dev dependencies. */
const UNSHIPPED = /^examples\/(?!orders\/)/

/** Node's modules that reach outside the process. `actors/` and `machines/` may not use them. */
const OUTSIDE =
  /^node:(fs|net|http|http2|https|tls|dgram|dns|child_process|cluster|worker_threads|readline|repl)(\/|$)/

export interface Packages {
  readonly dependencies: readonly string[]
  readonly devDependencies: readonly string[]
}

export function importMatrix(sources: readonly Source[], packages: Packages): Finding[] {
  return sources.flatMap(source =>
    source.imports.flatMap(fact => {
      const wrong = fact.file === undefined ? foreign(source, fact, packages) : own(source, fact, fact.file)
      return wrong === undefined ? [] : [{ file: source.path, line: fact.line, ...wrong }]
    }),
  )
}

type Wrong = Pick<Finding, 'what' | 'instead'> | undefined

function own(source: Source, fact: ImportFact, file: string): Wrong {
  const folder = file.split('/')[0] ?? ''
  if (folder !== source.topFolder && !MAY_IMPORT[source.topFolder]?.includes(folder))
    return {
      what: `${source.topFolder}/ imports ${file}`,
      instead:
        source.topFolder === 'examples'
          ? 'an example may use only what users have: `perdure`, `perdure/agents` and `perdure/testing`'
          : `${source.topFolder}/ may import from ${MAY_IMPORT[source.topFolder]?.join(', ') || 'no other folder'}: declare what both need in actors/, or connect them in runtime/`,
    }
  if (
    source.topFolder !== 'test' &&
    outerPart(file) !== undefined &&
    outerPart(file) !== outerPart(source.path)
  )
    return {
      what: `${source.path} imports ${fact.specifier}`,
      instead: `${outerPart(file)} is built on the rest of its folder, which may not depend on it`,
    }
  return undefined
}

/** The optional part that a file belongs to, if any. These parts are loaded on demand and depend on the rest of their folder. */
function outerPart(file: string): string | undefined {
  return /^(runtime\/(testing|cli)|machines\/agent)\//.exec(file)?.[0]
}

function foreign(source: Source, fact: ImportFact, packages: Packages): Wrong {
  const name = fact.specifier
  if (name.startsWith('node:'))
    return ['actors', 'machines'].includes(source.topFolder) && OUTSIDE.test(name) && !fact.typeOnly
      ? {
          what: `${source.topFolder}/ imports ${name}`,
          instead: 'this folder does no input or output: take it as a port',
        }
      : undefined
  if (name === 'perdure' || name.startsWith('perdure/'))
    return source.topFolder === 'examples' || source.path.startsWith('test/examples/')
      ? undefined
      : { what: `imports ${name}`, instead: 'inside the project, import the module by its path' }
  return source.topFolder === 'test' || UNSHIPPED.test(source.path)
    ? declared(name, packages)
    : (owned(source, fact) ?? shipped(fact, packages))
}

function owned(source: Source, fact: ImportFact): Wrong {
  const rule = OWNED.find(one => one.package.test(fact.specifier))
  if (source.path.startsWith('runtime/features/') && rule?.owner === 'machines') return undefined
  if (rule === undefined || rule.owner === source.topFolder || source.topFolder === 'examples')
    return undefined
  if (fact.typeOnly && rule.typesAlsoIn.includes(source.topFolder)) return undefined
  const types =
    rule.typesAlsoIn.length === 0 ? '' : ` (its types also in ${rule.typesAlsoIn.join(', ')}: 'import type')`
  return {
    what: `${source.topFolder}/ imports ${fact.specifier}`,
    instead: `it belongs to ${rule.owner}/${types}: ask for what you need through a port in actors/`,
  }
}

function shipped(fact: ImportFact, packages: Packages): Wrong {
  if (packages.dependencies.includes(packageOf(fact.specifier))) return undefined
  return {
    what: `imports ${fact.specifier}, which an installed perdure does not have`,
    instead: `only what is in "dependencies" may be used outside test/`,
  }
}

function declared(name: string, packages: Packages): Wrong {
  if ([...packages.dependencies, ...packages.devDependencies].includes(packageOf(name))) return undefined
  return { what: `imports ${name}, which package.json does not name`, instead: 'add it to "devDependencies"' }
}

function packageOf(specifier: string): string {
  return specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/')
}

/** One finding for each cycle: a shortest path from a module back to itself. */
export function importCycles(sources: readonly Source[]): Finding[] {
  const graph = new Map(
    sources.map(source => [
      source.path,
      source.imports.filter(fact => source.topFolder !== 'test' || !fact.typeOnly),
    ]),
  )
  const reported = new Set<string>()
  return sources.flatMap(source => {
    if (reported.has(source.path)) return []
    const path = pathBack(source.path, graph)
    if (path === undefined) return []
    for (const one of path) reported.add(one)
    const line = graph.get(source.path)?.find(fact => fact.file === path[1])?.line ?? 1
    return [
      {
        file: source.path,
        line,
        what: `imports itself: ${path.join(' → ')}`,
        instead: 'move what both need into a module of its own, types too',
      },
    ]
  })
}

/** Searches breadth first, so it returns a shortest path. */
function pathBack(start: string, graph: ReadonlyMap<string, readonly ImportFact[]>): string[] | undefined {
  const paths = [[start]]
  const seen = new Set<string>()
  for (const path of paths) {
    for (const { file } of graph.get(path.at(-1) ?? '') ?? []) {
      if (file === start) return [...path, start]
      if (file === undefined || seen.has(file)) continue
      seen.add(file)
      paths.push([...path, file])
    }
  }
  return undefined
}
