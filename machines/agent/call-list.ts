/**
 * The list of the tool calls and the staff's replies that have left the window. It is made without the model, so it
 * can stand in for messages or a summary that the provider refuses. It keeps the model from paying a refund again.
 *
 * The list says of each call that it was `done`, `denied` or `not run`, or that it `may have run`. It has the first 200
 * characters of a call's input and the first 1,000 of a reply, but no results.
 *
 * `not run` means that a `steer` message has skipped the call. Any other call that has ended with an error is listed as
 * `may have run`, even if its input was invalid, or the answer was stopped before the call began.
 *
 * The list's entries have at most 12,000 characters together. Beyond that, the tool with the most entries loses its
 * oldest, and the list says that entries are missing.
 *
 * If the steps of a long answer leave the window while its question stays, the list of that answer's calls is added to
 * the end of the question.
 */
import { getToolName, isToolUIPart, type ModelMessage, type UIMessage } from 'ai'
import { bigintsAsText } from './files.ts'
import {
  type CallList,
  isAppendedReply,
  isSkipped,
  type ListItem,
  type StoredToolPart,
  type ToolPart,
  textOf,
} from './messages.ts'

const LIST_CHARS_MAX = 12_000
const INPUT_CHARS_MAX = 200
const REPLY_CHARS_MAX = 1_000

const HEADING =
  'These earlier steps are no longer shown in full. Do not repeat a call that is done, or that may have run:'
const ENTRIES_MISSING = '- (Some older entries are missing from this list.)'

/** Returns the items for one stored piece. A user's message has none. */
export function listItemsOf(number: number, piece: UIMessage): ListItem[] {
  if (isAppendedReply(piece))
    return [{ piece: number, text: cut(JSON.stringify(textOf(piece.parts)), REPLY_CHARS_MAX) }]
  const calls: StoredToolPart[] = piece.parts.filter(isToolUIPart)
  return calls
    .filter(call => !call.isUnknownTool)
    .map(call => ({
      piece: number,
      call: { toolName: getToolName(call), outcome: outcomeOf(call) },
      text: cut(JSON.stringify(bigintsAsText(call.input)) ?? '', INPUT_CHARS_MAX),
    }))
}

function outcomeOf(call: ToolPart): string {
  if (isSkipped(call)) return 'not run'
  if (call.state === 'output-available') return 'done'
  return call.state === 'output-denied' ? 'denied' : 'may have run'
}

/**
 * Adds items to a list. If the list gets too long, the tool with the most items loses its oldest, so that many lookups
 * do not displace one refund. The replies count as one more tool.
 */
export function withItems(list: CallList | undefined, added: readonly ListItem[]): CallList {
  const items = [...(list?.items ?? []), ...added].sort((a, b) => a.piece - b.piece)
  let newestMissing = list?.newestMissing
  let chars = items.reduce((sum, item) => sum + lineOf(item).length, 0)
  while (chars > LIST_CHARS_MAX) {
    const [removed] = items.splice(indexToRemove(items), 1) as [ListItem]
    chars -= lineOf(removed).length
    newestMissing = Math.max(newestMissing ?? 0, removed.piece)
  }
  return { items, ...(newestMissing !== undefined && { newestMissing }) }
}

function indexToRemove(items: readonly ListItem[]): number {
  const counts = new Map<string | undefined, number>()
  for (const { call } of items) counts.set(call?.toolName, (counts.get(call?.toolName) ?? 0) + 1)
  const most = Math.max(...counts.values())
  return items.findIndex(({ call }) => counts.get(call?.toolName) === most)
}

export function withoutText({ text: _, ...item }: ListItem): ListItem {
  return item
}

/** Notes that the provider has accepted the items up to this piece. */
export function withTried(list: CallList, piece: number): CallList {
  const asTried = ({ isUntried: _, ...item }: ListItem) => item
  return { ...list, items: list.items.map(item => (item.piece <= piece ? asTried(item) : item)) }
}

/** Returns the calls of a list that came after a piece. */
export function callsAfter({ items, newestMissing = 0 }: CallList, piece: number): CallList {
  return {
    items: items.filter(item => item.call !== undefined && item.piece > piece),
    ...(newestMissing > piece && { newestMissing }),
  }
}

/** Writes a list for the model. Returns undefined if the list has nothing to tell. */
export function textOfList({ items, newestMissing }: CallList): string | undefined {
  const lines = [...(newestMissing === undefined ? [] : [ENTRIES_MISSING]), ...items.map(lineOf)]
  return lines.length === 0 ? undefined : [HEADING, ...lines].join('\n')
}

/** Adds a list to the end of a question. Some providers would refuse it as a second user's message in a row. */
export function withListAtEnd(question: ModelMessage[], list: CallList): ModelMessage[] {
  const text = textOfList(list)
  if (text === undefined) return question
  const last = question.at(-1)
  if (last?.role !== 'user') return [...question, { role: 'user', content: text }]
  const parts =
    typeof last.content === 'string' ? [{ type: 'text' as const, text: last.content }] : last.content
  const end = parts.at(-1)
  // A question of one text stays one text, since some servers take no list of parts.
  const content =
    end?.type === 'text'
      ? parts.with(-1, { ...end, text: `${end.text}\n\n${text}` })
      : [...parts, { type: 'text' as const, text }]
  return question.with(-1, { ...last, content })
}

export function hasList(summary: string | undefined): boolean {
  return summary?.includes(HEADING) === true
}

/** Returns a summary that ends with this list. A list that the summary already has is replaced. */
export function summaryWithList(summary: string | undefined, list: CallList): string | undefined {
  const written = summary?.split(HEADING)[0]?.trimEnd()
  return [written, textOfList(list)].filter(Boolean).join('\n\n') || undefined
}

function lineOf({ call, text }: ListItem): string {
  if (call === undefined) return `- Our staff replied: ${text ?? '(text left out)'}`
  return `- Call of ${call.toolName} ${text ?? '(input left out)'}: ${call.outcome}`
}

function cut(text: string, charsMax: number): string {
  return text.length <= charsMax ? text : `${text.slice(0, charsMax).toWellFormed()}…`
}
