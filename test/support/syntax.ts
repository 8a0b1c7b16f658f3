/** Reads source files as text and as syntax trees. */
import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { type Comment, parseSync, visitorKeys } from 'oxc-parser'

/** A node of the tree (ESTree with TypeScript's own nodes). */
export interface SyntaxNode {
  readonly type: string
  readonly start: number
  readonly end: number
  readonly [field: string]: unknown
}

export interface SourceText {
  /** From the project's root, with `/`: `journal/codec.ts`. */
  readonly path: string
  readonly text: string
}

export interface Source extends SourceText {
  readonly program: SyntaxNode
  readonly comments: readonly Comment[]
}

/** @throws Error when the text is not TypeScript. */
export function parseSource(path: string, text: string): Source {
  const parsed = parseSync(path, text, { lang: 'ts', sourceType: 'module' })
  const bad = parsed.errors[0]
  if (bad !== undefined) throw new Error(`${path}: ${bad.message}`)
  const program = parsed.program as unknown as SyntaxNode
  return { path, text, program, comments: parsed.comments }
}

/** Every TypeScript file in these folders of the project; a folder that is not there has none. */
export function readTexts(root: string, folders: readonly string[]): SourceText[] {
  return folders.flatMap(folder =>
    filesUnder(root, folder)
      .filter(path => path.endsWith('.ts'))
      .map(path => ({ path, text: readFileSync(join(root, path), 'utf8') })),
  )
}

export function readSources(root: string, folders: readonly string[]): Source[] {
  return readTexts(root, folders).map(({ path, text }) => parseSource(path, text))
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

function isNode(value: unknown): value is SyntaxNode {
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
