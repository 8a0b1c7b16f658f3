/** A source file as the tidy rules need it: its text, syntax tree and imports. Only this module depends on the parser. */
import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { type Comment, parseSync, visitorKeys } from 'oxc-parser'

/** A violation of a rule: its location, its description, and how to fix it. Lines count from 1. */
export interface Finding {
  readonly file: string
  readonly line: number
  readonly what: string
  readonly instead: string
}

/** A node of the tree (ESTree with TypeScript's own nodes). */
export interface SyntaxNode {
  readonly type: string
  readonly start: number
  readonly end: number
  readonly [field: string]: unknown
}

export interface ImportFact {
  /** As written: `./x.js`, `node:fs`, `xstate`. */
  readonly specifier: string
  /** The project's file that it names, as a path from the root; undefined for packages. */
  readonly file: string | undefined
  /** Whether the compiler removes it, so that nothing is loaded. */
  readonly typeOnly: boolean
  /** Imported names; '*' for all of them. */
  readonly names: readonly string[]
  /** The names re-exported by `export … from`. */
  readonly reExports: readonly ReExport[]
  readonly line: number
}

/** `export { local as name } from`; both '*' for `export *`. */
interface ReExport {
  readonly name: string
  readonly local: string
  readonly type: boolean
}

export interface Source {
  /** From the project's root, with `/`: `journal/codec.ts`. */
  readonly path: string
  /** First folder of the path. */
  readonly topFolder: string
  readonly text: string
  readonly program: SyntaxNode
  readonly comments: readonly Comment[]
  readonly imports: readonly ImportFact[]
  lineOf(offset: number): number
}

/** @throws Error when the text is not TypeScript. */
export function parseSource(path: string, text: string): Source {
  const parsed = parseSync(path, text, { lang: 'ts', sourceType: 'module' })
  const bad = parsed.errors[0]
  if (bad !== undefined) throw new Error(`${path}: ${bad.message}`)
  const starts = lineStarts(text)
  const lineOf = (offset: number) => starts.findLastIndex(start => start <= offset) + 1
  const program = parsed.program as unknown as SyntaxNode
  const topFolder = path.split('/')[0] ?? ''
  return {
    path,
    topFolder,
    text,
    program,
    comments: parsed.comments,
    imports: findImports(path, program, lineOf),
    lineOf,
  }
}

/** Every TypeScript file in these folders of the project; a folder that is not there has none. */
export function readSources(root: string, folders: readonly string[]): Source[] {
  return folders.flatMap(folder =>
    filesUnder(root, folder)
      .filter(path => path.endsWith('.ts'))
      .map(path => parseSource(path, readFileSync(join(root, path), 'utf8'))),
  )
}

/**
 * Calls `visit` for each node, parents first, with its ancestors (the nearest last). That array is modified after
 * `visit` returns.
 */
export function walk(
  node: SyntaxNode,
  visit: (node: SyntaxNode, around: readonly SyntaxNode[]) => void,
  around: SyntaxNode[] = [],
): void {
  visit(node, around)
  around.push(node)
  for (const key of visitorKeys[node.type] ?? []) {
    const value = node[key]
    if (Array.isArray(value)) {
      for (const child of value) if (isNode(child)) walk(child, visit, around)
    } else if (isNode(value)) walk(value, visit, around)
  }
  around.pop()
}

export function isNode(value: unknown): value is SyntaxNode {
  return typeof value === 'object' && value !== null && typeof (value as SyntaxNode).type === 'string'
}

/** The child node in a field, if there is one. */
export function child(node: SyntaxNode, field: string): SyntaxNode | undefined {
  const value = node[field]
  return isNode(value) ? value : undefined
}

/** The child nodes in a list. */
export function children(node: SyntaxNode, field: string): SyntaxNode[] {
  const value = node[field]
  return Array.isArray(value) ? value.filter(isNode) : []
}

/** An identifier's name, or the text of a string literal. */
export function nameOf(node: SyntaxNode | undefined): string | undefined {
  const name = node?.type === 'Literal' ? node.value : node?.name
  return typeof name === 'string' ? name : undefined
}

function filesUnder(root: string, folder: string): string[] {
  return readdirSync(root)
    .filter(name => name === folder)
    .flatMap(() => readdirSync(join(root, folder), { recursive: true, withFileTypes: true }))
    .filter(entry => entry.isFile())
    .map(entry => posix.relative(root, posix.join(entry.parentPath, entry.name)))
    .sort()
}

function lineStarts(text: string): number[] {
  const starts = [0]
  for (let at = text.indexOf('\n'); at !== -1; at = text.indexOf('\n', at + 1)) starts.push(at + 1)
  return starts
}

function findImports(path: string, program: SyntaxNode, lineOf: (offset: number) => number): ImportFact[] {
  const found: ImportFact[] = []
  walk(program, node => {
    const specifier = nameOf(child(node, 'source'))
    if (specifier === undefined) return
    found.push({
      specifier,
      file: resolve(path, specifier),
      typeOnly: node.type === 'TSImportType' || node.importKind === 'type' || node.exportKind === 'type',
      ...namesOf(node),
      line: lineOf(node.start),
    })
  })
  return found
}

function namesOf(node: SyntaxNode): Pick<ImportFact, 'names' | 'reExports'> {
  if (node.type === 'ImportDeclaration')
    return {
      names: children(node, 'specifiers').map(one => nameOf(child(one, 'imported')) ?? whole(one)),
      reExports: [],
    }
  if (node.type === 'ExportNamedDeclaration')
    return { names: [], reExports: children(node, 'specifiers').map(one => reExport(node, one)) }
  if (node.type === 'ExportAllDeclaration' && child(node, 'exported') === undefined)
    return { names: [], reExports: [{ name: '*', local: '*', type: node.exportKind === 'type' }] }
  return { names: ['*'], reExports: [] }
}

function reExport(statement: SyntaxNode, specifier: SyntaxNode): ReExport {
  return {
    name: nameOf(child(specifier, 'exported')) ?? '',
    local: nameOf(child(specifier, 'local')) ?? '',
    type: statement.exportKind === 'type' || specifier.exportKind === 'type',
  }
}

function whole(specifier: SyntaxNode): string {
  return specifier.type === 'ImportDefaultSpecifier' ? 'default' : '*'
}

/** Resolves a relative import as Node does, and maps the compiled file name back to the source file. */
function resolve(from: string, specifier: string): string | undefined {
  if (!specifier.startsWith('.')) return undefined
  return posix.join(posix.dirname(from), specifier).replace(/\.js$/, '.ts')
}
