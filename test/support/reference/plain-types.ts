/** Writes types for readers. One that is computed from a definition gets a plain name, and one that cannot be imported is written out. */
import { child, children, nameOf, type Source, type SyntaxNode, walk } from '../syntax.ts'
import { argumentsOf, type Declarations, referenceOf, stringsIn, typeOf } from './declarations.ts'

/** How computed types are shown, each with the names that it replaces. `$1` is the first type argument. */
const SHOWN_AS: Readonly<Record<string, string>> = {
  $1: 'NoInfer Readonly Sendable StartArgument Extract IfInputIsKnown',
  '': 'NotAsync Searchable ChangesOption AttributesOption WithTools',
  Options: 'MachineDefinition StoreDefinition WorkflowOptions',
  Input: 'InputFrom SchemaType',
  Output: 'OutputFrom',
  Event: 'EventFromLogic One To',
  Emitted: 'EmittedFrom',
  Context: 'ContextFrom',
  Snapshot: 'SnapshotFrom',
  'Snapshot & { version: string; input: Input }': 'OldSnapshot',
  Reply: 'ReplyFrom AnyReply',
  Selected: 'SelectedBy ReturnType',
  Attributes: 'Found FoundOf',
  boolean: 'Changes',
  string: 'Type K T Name Selector StatePath State KnownState TypeIn SelectorIn',
  Command: 'Command',
  Problem: 'ProblemView',
  ErrorClass: 'ErrorClass',
  ErrorValue: 'TracedErrorValue',
  EventObject: 'ActorEvent',
  AnyDefinition: 'Asked Called Receiver Started ActorIn',
  'AnyDefinition[]': 'Previous',
  AnyStateMachine: 'Machine',
  StandardSchemaV1: 'InputSchema',
  'Record<string, StandardSchemaV1>': 'EventSchemas ReplySchemas',
  'Record<string, (snapshot, nowMs, argument) => unknown>': 'Named Selectors',
  'Record<string, (event, context) => boolean | string>': 'Accepts',
  'Record<string, (call: ActivityArguments) => Promise<unknown>>': 'ActivityReplacements',
  '$1 | ((input: Input) => $1)': 'OrComputed',
  '(fields?, message) => void': 'LogMethod',
  '{ select: string; argument?: Argument }': 'Selection',
  '{ context, on, schemas? } | Store': 'StoreConfig',
  'Step<$1>': 'Awaitable',
  Question: 'QuestionFor',
  'Start<$1>': 'DetachedStart',
  ActorHandle: 'Chat Conversation Target',
  WebHandle: 'HandleOf',
  'WebRow & { selected: Selected }': 'SelectedRow',
  WebQuery: 'WebFilter',
  Until: 'WebUntil',
  AgentSettings: 'ScopedSettings',
  '{ model, headers?, providerOptions?, telemetry? }': 'SummarySettings',
  PostgresOutbox: 'Outbox',
}
const BY_NAME = new Map(
  Object.entries(SHOWN_AS).flatMap(([shown, names]) => names.split(' ').map(name => [name, shown] as const)),
)

/** The same for types without a name, by their text. */
const BY_TEXT: readonly (readonly [RegExp, string])[] = [
  [/^steps: Steps$/, 'steps'],
  [/^\{ \[Index in keyof Steps\]: ResultOf/, 'Result[]'],
  [/^\{ \[Index in keyof Steps\]: PromiseSettled/, 'PromiseSettledResult<Result>[]'],
  [/^\{ \[Name in keyof Steps\]: \{ first/, '{ first: string; value: Result }'],
  [/^\.\.\.value: ReplyArgument/, 'value: Reply'],
  [/^\.\.\.argument: ArgumentOf/, 'argument?: Argument'],
  [/^\.\.\.options: OptionsFor<\w+, ChatResponseOptions>/, 'options?: ChatResponseOptions'],
  [/^\.\.\.options: OptionsFor<\w+, ChatStreamOptions>/, 'options?: ChatStreamOptions'],
  [/^`#\$\{TagOf/, 'string'],
  [
    /^\{ \[Name in keyof Tools & string\]: \{ toolCallId/,
    '{ toolCallId: string; toolName: string; input: Input }',
  ],
  [/^Live$/, 'Emitted'],
  [/^TemporalValue<'Instant' \| 'ZonedDateTime' \| 'PlainDate'>$/, 'Instant | ZonedDateTime | PlainDate'],
  [/^Actors & /, 'Record<string, AnyActorLogic | AnyDefinition>'],
  [/^Named & /, BY_NAME.get('Named')!],
  [/^\(Value & SnapshotFrom/, 'StateValue'],
  [/^S\[K\] extends/, 'Selected'],
  [/^'\*' extends T/, 'Emitted'],
  [/^`attributes\./, '`attributes.NAME`'],
  [/^\[keyof Found\] extends/, 'object'],
  [/^\(?keyof \S+ & string\)?$|^`\$\{('' |string)/, 'string'],
  [/^Snapshot<unknown>\['status'\]$/, 'ActorStatus'],
]

/** The package's types whose arguments tell a reader something. */
const WITH_ARGUMENTS = /^(Page|UsedPage|Step|BackgroundTask|ActivityArguments|Live|Start)$/

export function plainType(all: Declarations, source: Source, node: SyntaxNode): string {
  const plain = (part: SyntaxNode) => plainType(all, source, part)
  const written = oneLine(source.text.slice(node.start, node.end))
  const known = BY_TEXT.find(([pattern]) => pattern.test(written))
  if (known) return known[1]
  switch (node.type) {
    case 'TSTypeParameterDeclaration':
      return ''
    case 'TSTypeReference':
      return plainReference(all, source, node)
    case 'TSMappedType':
      return `Record<string, ${plain(child(node, 'typeAnnotation')!)}>`
    case 'TSUnionType':
      return [...new Set(children(node, 'types').map(plain))].join(' | ')
    case 'TSIntersectionType': {
      const parts = children(node, 'types').map(plain)
      if (parts.includes('Options')) return 'Options'
      return parts.filter(part => !['', '{}', '{ type: string }'].includes(part)).join(' & ')
    }
    case 'TSIndexedAccessType': {
      const [list] = all.find(source, /^\(typeof (\S+)\)\[number\]$/.exec(written)?.[1])
      if (list) return `'${stringsIn(list.node).join("' | '")}'`
      const [key] = stringsIn(child(node, 'indexType')!)
      const member = all.membersOf(source, child(node, 'objectType')!).find(({ name }) => name === key)
      if (member === undefined) break
      const type = typeOf(member.node)!
      const text = plainType(all, member.source, type)
      return type.type === 'TSFunctionType' ? `(${text})` : text
    }
  }
  let text = ''
  let start = node.start
  walk(node, (part, around) => {
    if (around.length !== 1 || part.start < start) return
    text += source.text.slice(start, part.start) + plain(part)
    start = part.end
  })
  text = oneLine(text + source.text.slice(start, node.end))
  return node.optional ? text.replace(/ \| undefined(?=;?$)/, '') : text
}

function plainReference(all: Declarations, source: Source, node: SyntaxNode): string {
  const plain = (part: SyntaxNode) => plainType(all, source, part)
  const name = oneLine(referenceOf(node) ?? plain(child(node, 'typeName')!))
  const given = argumentsOf(node)
  const shown = BY_NAME.get(name)
  if (shown !== undefined) return shown.replaceAll('$1', () => plain(given[0]!))
  if (isTypeParameter(source, node)) return name
  if (name === 'Described') return plain(all.described(source, node))
  const own = all.find(source, referenceOf(node)).find(one => one.node.type !== 'VariableDeclarator')
  if (own && !all.isExported(own)) {
    const alias = child(own.node, 'typeAnnotation')
    if (alias) return plainType(all, own.source, alias)
    const members = all.membersOf(own.source, own.node).map(one => plainType(all, one.source, one.node))
    return oneLine(`{ ${members.join(' ')} }`)
  }
  const isBare = given.length === 0 || given.length > 2 || (own && !WITH_ARGUMENTS.test(name))
  return isBare ? name : `${name}<${given.map(plain).join(', ')}>`
}

/** A type parameter may have the name of an unrelated type in the same bundle. */
function isTypeParameter({ program }: Source, reference: SyntaxNode): boolean {
  let isFound = false
  walk(children(program, 'body').find(({ end }) => end >= reference.end)!, node => {
    isFound ||= node.type === 'TSTypeParameter' && nameOf(child(node, 'name')) === referenceOf(reference)
  })
  return isFound
}

/** Also drops the numbers that the bundler adds to names that occur twice. */
function oneLine(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\/|-?\breadonly |\b\$\d+/g, '')
    .replace(/\s+/g, ' ')
    .replaceAll('; }', ' }')
    .replaceAll('"', "'")
}
