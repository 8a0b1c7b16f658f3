/** The sections of the API reference: each export with its signature, its comment, its example and its members. */
import { child, children } from '../syntax.ts'
import { type Declaration, Declarations, type Member, typeOf } from './declarations.ts'
import { code, commentParagraphs, exampleIn, paragraphs, table } from './markdown.ts'
import { plainType } from './plain-types.ts'
import { Repetitions } from './repetitions.ts'

const HANDLE = /^(\w+Handle|Schedule|ConsumerGroup)$/
/** A type that includes one of these links to it, instead of repeating its members. */
const LINKED = ['DefinitionOptions', 'Runtime', 'Client', 'ActorHandle']
/** The comments of these types say more than their declarations. */
const OPAQUE = /^(\w+Logic|LimitOptions|Duration|Time|OutboxTransaction|Step|StepRequest|NoEvent|Task)$/
/** Only a replay reads these. */
const INTERNAL = /^JournalEntry\.(policies|generation|capacity|keyHashes|upgrade|edition)$/
const LINE_CHARS_MAX = 90

export interface Example {
  /** `sleep` or `ActorHandle.send` */
  readonly name: string
  readonly code: string | undefined
}

export class ApiReference {
  readonly #all = new Declarations()
  readonly #shown = new Set<string>()
  readonly #repetitions = new Repetitions()
  /** Maps the description of a function or method to the first one that has it. */
  readonly #described = new Map<string, string>()

  sections(names: readonly string[]): string {
    for (const name of names) this.#shown.add(name)
    return paragraphs(...names.flatMap(name => [`### ${code(name)}`, this.#section(name)]))
  }

  /** The exports that no earlier call has shown, so that a new one is never missing. */
  remaining(): string {
    return this.sections([...this.#all.exports.keys()].filter(name => !this.#shown.has(name)).sort())
  }

  /** All examples of exports. A signature of a function or of a handle's method is listed even if it has none. */
  examples(): Example[] {
    return [...new Set([...this.#all.exports.values()].flat())].flatMap(({ name, source, node, comment }) => {
      const isFunction = node.type === 'TSDeclareFunction' || node.type === 'VariableDeclarator'
      const ofMethods = this.#all
        .membersOf(source, node)
        .filter(isMethod)
        .map(method => ({ name: `${name}.${method.name}`, code: exampleIn(method.comment) }))
        .filter(example => HANDLE.test(name) || example.code !== undefined)
      return isFunction || exampleIn(comment) ? [{ name, code: exampleIn(comment) }, ...ofMethods] : ofMethods
    })
  }

  #section(name: string): string {
    const declarations = this.#all.exports.get(name)
    if (declarations === undefined)
      throw new Error(`the package does not export '${name}': correct the marker in docs/reference/api.md`)
    const { name: original, source, node } = declarations[0]!
    const isAlias = original.split('$')[0] !== name && this.#all.exports.has(original)
    if (isAlias) return `Another name for ${link(original)}.`
    if (node.type === 'TSDeclareFunction') return this.#function(name, declarations)
    const about = aboutOf(declarations)
    if (OPAQUE.test(name)) return about
    const alias = child(node, 'typeAnnotation')
    const members = this.#all.membersOf(source, node)
    if (alias === undefined || (alias.type !== 'TSUnionType' && members.length > 0))
      return paragraphs(about, this.#members(name, members))
    const alternatives = children(alias, 'types').map(one => plainType(this.#all, source, one))
    const type = plainType(this.#all, source, alias)
    const isList = type.length > LINE_CHARS_MAX && alternatives.length > 0
    return paragraphs(
      about,
      block('signature', `type ${name} =${isList ? ['', ...alternatives].join('\n  | ') : ` ${type}`}`),
      this.#table(
        name,
        'Property',
        members.filter(({ comment, from }) => comment && !from),
      ),
    )
  }

  /** `heading` is `sleep` or `ActorHandle.send`. */
  #function(heading: string, overloads: readonly Declaration[]): string {
    const name = heading.replace(/.*\./, '')
    const signatures = [...new Set(overloads.map(one => this.#signature(name, one)))].join('\n')
    // Options whose type has no name of its own are listed with their function.
    const options = overloads.flatMap(({ source, node }) =>
      children(node, 'params').flatMap(parameter => {
        const members = this.#all.membersOf(source, parameter)
        if (plainType(this.#all, source, parameter).endsWith(': Options')) return members
        return members.filter(member => member.comment && !('from' in member))
      }),
    )
    return paragraphs(
      block('signature', signatures),
      this.#describeOnce(heading, aboutOf(overloads)),
      this.#table(heading, 'Option', options),
      includedIn(options),
      this.#linksIn(signatures),
    )
  }

  #describeOnce(heading: string, description: string): string {
    const first = this.#described.get(description)
    if (first !== undefined) return `Works like ${link(first)}.`
    if (description.length > LINE_CHARS_MAX) this.#described.set(description, heading)
    return description
  }

  #signature(name: string, { source, node }: Declaration, arrow = ':'): string {
    const parameters = children(node, 'params').map(one => plainType(this.#all, source, one))
    const end = `)${arrow} ${plainType(this.#all, source, typeOf(node)!)}`
    const line = `${name}(${parameters.join(', ')}${end}`
    if (line.length <= LINE_CHARS_MAX || name === '') return line
    return `${name}(\n${parameters.map(one => `  ${one},\n`).join('')}${end}`
  }

  #members(name: string, members: readonly Member[]): string {
    const listed = members.filter(isListed)
    if (/(Options|Settings|Exploration)$/.test(name))
      return paragraphs(includedIn(members), this.#table(name, 'Option', listed))
    if (name.endsWith('Logger')) return this.#table(name, 'Method', listed)
    const methods = byName(listed.filter(isMethod))
    const index = methods.map(([method]) => `[${code(method)}](#${(name + method).toLowerCase()})`)
    const properties = listed.filter(member => !isMethod(member))
    return paragraphs(
      includedIn(members),
      this.#table(name, 'Property', properties),
      methods.length > 4 && `Methods: ${index.join(', ')}.`,
      ...methods.flatMap(([method, overloads]) => [
        `#### ${code(`${name}.${method}`)}`,
        this.#function(`${name}.${method}`, overloads),
      ]),
    )
  }

  /** Required members come first. */
  #table(heading: string, title: string, members: readonly Member[]): string {
    const sorted = members.toSorted((a, b) => Number(a.isOptional) - Number(b.isOptional))
    const rows = byName(sorted.filter(isListed)).map(([name, same]) => {
      const member = same[0]!
      const full = isMethod(member)
        ? this.#signature('', member, ' =>')
        : plainType(this.#all, member.source, typeOf(member.node)!)
      const type = member.isOptional ? full.replace(/(?<!=>.*) \| undefined$/, '') : full
      const text = commentParagraphs(
        [...same, ...members].find(one => one.name === name && one.comment)?.comment ?? '',
      )
      const isLink = this.#all.exports.has(type)
      const label = code(member.isOptional ? `${name}?` : name)
      const cells = [
        label,
        isLink ? link(type) : code(type),
        paragraphs(text, !isLink && this.#linksIn(type)).replace(/\bDefault:/g, '**$&**'),
      ].map(cell => cell.replaceAll('|', '\\|').replace(/\n+/g, ' '))
      return {
        name: label,
        cells,
        text: cells.join(' '),
        isRequired: title === 'Option' && !member.isOptional,
      }
    })
    const { written, references } = this.#repetitions.split(link(heading), rows)
    const cells = written.map(row => row.cells)
    return paragraphs(cells.length > 0 && table([title, 'Type', 'Description'], cells), references)
  }

  /** Markdown has no links within code, so they follow it. */
  #linksIn(text: string): string {
    const names = [...new Set(text.match(/\b[A-Z]\w+/g))].filter(name => this.#all.exports.has(name))
    return names.length === 0 ? '' : `See ${names.map(link).join(', ')}.`
  }
}

function aboutOf(declarations: readonly Declaration[]): string {
  const examples = new Set(declarations.flatMap(({ comment }) => exampleIn(comment) ?? []))
  return paragraphs(
    ...new Set(declarations.map(({ comment }) => commentParagraphs(comment))),
    examples.size > 0 && block('example', paragraphs(...examples)),
  )
}

function includedIn(members: readonly Member[]): string {
  const names = LINKED.filter(name => members.some(({ from }) => from === name))
  return names.length === 0 ? '' : `It also has the members of ${names.map(link).join(' and ')}.`
}

function byName(members: readonly Member[]): [string, Member[]][] {
  const names = new Set(members.map(({ name }) => name))
  return [...names].map(name => [name, members.filter(member => member.name === name)])
}

function isListed({ from = '', name }: Member): boolean {
  return !LINKED.includes(from) && !INTERNAL.test(`${from}.${name}`)
}

function isMethod({ node }: Member): boolean {
  return node.type === 'TSMethodSignature'
}

function link(name: string): string {
  // The heading of the function with the same name comes first, and takes the plain anchor.
  const suffix = /^(Step|StreamSource|PostgresOutbox|ToolScope)$/.test(name) ? '-1' : ''
  return `[${code(name)}](#${name.replace('.', '').toLowerCase()}${suffix})`
}

function block(title: string, text: string): string {
  return `\`\`\`ts ${title}\n${text}\n\`\`\``
}
