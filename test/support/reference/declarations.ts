/** Reads the type declarations that the build bundles: what is exported, what a name refers to, and which members a type has. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../root.ts'
import { child, children, nameOf, parseSource, type Source, type SyntaxNode, walk } from '../syntax.ts'

const BUNDLE = join(root, 'dist/bundle')
const MEMBER = /^(TSPropertySignature|TSMethodSignature|PropertyDefinition)$/
/** The fields that lead from a type to its members, and then to the types that it includes. */
const PARTS = ['body', 'members', 'typeAnnotation', 'types', 'extends', 'trueType']

export interface Declaration {
  readonly name: string
  readonly source: Source
  readonly node: SyntaxNode
  readonly comment: string
}

export interface Member extends Declaration {
  readonly isOptional: boolean
  /** The included type that declares it. */
  readonly from?: string | undefined
}

export class Declarations {
  /** A function has one declaration for each overload. */
  readonly exports = new Map<string, Declaration[]>()
  readonly #sources = readdirSync(BUNDLE)
    .filter(file => file.endsWith('.d.ts'))
    .map(file => parseSource(file, readFileSync(join(BUNDLE, file), 'utf8')))
  readonly #all = this.#sources.flatMap(declarationsIn)

  constructor() {
    for (const source of this.#sources.filter(({ path }) => !path.startsWith('types-')))
      for (const [name, local] of exportsOf(source)) {
        const found = this.find(source, local)
        // A schema has the name of its type, and only the type is exported.
        const types = found.filter(({ node }) => node.type === 'TSTypeAliasDeclaration')
        this.exports.set(name, types.length > 0 ? types : found)
      }
  }

  /** Finds nothing for a type of another package. */
  find(source: Source, name: string | undefined): Declaration[] {
    for (const statement of children(source.program, 'body')) {
      const specifier = children(statement, 'specifiers').find(one => nameOf(child(one, 'local')) === name)
      const file = specifier && nameOf(child(statement, 'source'))?.replace(/^\.\/(.*)js$/, '$1d.ts')
      const from = this.#sources.find(({ path }) => path === file)
      if (from) return this.find(from, exportsOf(from).get(nameOf(child(specifier!, 'imported'))!))
    }
    return this.#all.filter(one => one.source === source && one.name === name)
  }

  isExported(declaration: Declaration): boolean {
    return [...this.exports.values()].some(all => all.includes(declaration))
  }

  /** Includes inherited members. Those of a union's alternatives count as optional. */
  membersOf(source: Source, node: SyntaxNode): Member[] {
    if (MEMBER.test(node.type)) {
      const name = nameOf(child(node, 'key')) ?? ''
      const isInternal = node.computed || name.startsWith('~') || typeOf(node)?.type === 'TSUndefinedKeyword'
      const comment = commentBefore(source, node)
      return isInternal ? [] : [{ name, source, node, comment, isOptional: node.optional === true }]
    }
    if (referenceOf(node) !== undefined) return this.#included(source, node)
    if (node.type === 'TSMappedType') return []
    return PARTS.flatMap(field => child(node, field) ?? children(node, field))
      .flatMap(part => this.membersOf(source, part))
      .map(member => (node.type === 'TSUnionType' ? { ...member, isOptional: true } : member))
  }

  /** The type that `Described<typeof Schema>` stands for. */
  described(source: Source, reference: SyntaxNode): SyntaxNode {
    const name = nameOf(child(argumentsOf(reference)[0]!, 'exprName'))
    const schema = this.find(source, name).find(({ node }) => node.type === 'VariableDeclarator')!
    return argumentsOf(typeOf(child(schema.node, 'id')!)!)[0]!
  }

  #included(source: Source, reference: SyntaxNode): Member[] {
    const name = referenceOf(reference)
    const [type, keys] = argumentsOf(reference)
    switch (name) {
      case 'Pick':
        return this.membersOf(source, type!)
          .filter(member => stringsIn(keys!).includes(member.name))
          .map(member => ({ ...member, from: undefined }))
      case 'Omit':
        return this.membersOf(source, type!).filter(member => !stringsIn(keys!).includes(member.name))
      case 'Partial':
      case 'Required':
        return this.membersOf(source, type!).map(member => ({ ...member, isOptional: name === 'Partial' }))
      case 'Described':
        return this.membersOf(source, this.described(source, reference))
      case 'ForHelpers': // Its members only guide inference.
        return []
      default:
        return this.find(source, name)
          .flatMap(one => this.membersOf(one.source, one.node))
          .map(member => ({ from: name, ...member }))
    }
  }
}

function declaredBy(statement: SyntaxNode): SyntaxNode {
  const declared = child(statement, 'declaration') ?? statement
  return children(declared, 'declarations')[0] ?? declared
}

function declarationsIn(source: Source): Declaration[] {
  return children(source.program, 'body').flatMap(statement => {
    const node = declaredBy(statement)
    const name = nameOf(child(node, 'id'))
    return name === undefined ? [] : { name, source, node, comment: commentBefore(source, statement) }
  })
}

/** Maps each exported name to its name within the file. */
function exportsOf({ program }: Source): Map<string, string> {
  const names = new Map<string, string>()
  for (const statement of children(program, 'body').filter(({ type }) => type === 'ExportNamedDeclaration')) {
    const name = nameOf(child(declaredBy(statement), 'id'))
    if (name !== undefined) names.set(name, name)
    for (const one of children(statement, 'specifiers'))
      names.set(nameOf(child(one, 'exported'))!, nameOf(child(one, 'local'))!)
  }
  return names
}

export function referenceOf(node: SyntaxNode): string | undefined {
  return nameOf(child(node, 'typeName') ?? child(node, 'expression'))
}

export function argumentsOf(reference: SyntaxNode): SyntaxNode[] {
  return children(child(reference, 'typeArguments') ?? reference, 'params')
}

/** The type after the colon of a property, a parameter or a signature. */
export function typeOf(node: SyntaxNode): SyntaxNode | undefined {
  const annotation = child(node, 'typeAnnotation') ?? child(node, 'returnType')
  return annotation && child(annotation, 'typeAnnotation')
}

export function stringsIn(node: SyntaxNode): string[] {
  const strings: string[] = []
  walk(node, ({ value }) => typeof value === 'string' && strings.push(value))
  return strings
}

/** The doc comment directly before a node; empty if there is none. */
export function commentBefore(source: Source, node: SyntaxNode): string {
  const comment = source.comments.findLast(({ end }) => end <= node.start)
  const isAttached = comment?.type === 'Block' && source.text.slice(comment.end, node.start).trim() === ''
  return isAttached ? comment.value : ''
}
