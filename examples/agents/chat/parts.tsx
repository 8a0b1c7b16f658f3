/** Shows the parts of a message, on the customer's page and on the staff's. The server decides what each page gets. */
import { type FileUIPart, getToolName, isToolUIPart, type UIMessage } from 'ai'
import { MESSAGES_SHOWN } from './limits.ts'

const TOOL_TITLES: Record<string, string> = {
  findOrder: 'Look up order',
  checkRisk: 'Check order',
  refund: 'Refund',
  askSupervisor: 'Ask a supervisor',
}
const CALL_STATES = {
  'input-streaming': 'In progress',
  'input-available': 'In progress',
  'approval-requested': 'Waiting for our staff',
  'approval-responded': 'Decided',
  'output-available': 'Done',
  'output-error': 'Failed',
  'output-denied': 'Denied',
}

/** The reason of a call that the customer's next message has kept from running. */
const SKIPPED = 'this call was not run, because the user has written again'

export const titleOf = (toolName: string) => TOOL_TITLES[toolName] ?? toolName

export const textOf = ({ parts }: UIMessage) =>
  parts.map(part => (part.type === 'text' ? part.text : '')).join('')

/** The name of the person who has written a reply. Only the staff's route adds a message with the role `assistant`. */
export const staffNameOf = ({ role, metadata }: UIMessage) =>
  role === 'assistant' ? (metadata as { by?: string } | undefined)?.by : undefined

/** Describes the input or the output of a tool. */
export function fieldsOf(value: unknown): string {
  if (typeof value !== 'object') return String(value ?? '')
  return Object.entries(value ?? {})
    .map(([name, field]) => `${name}: ${field}`)
    .join(', ')
}

export function OlderMessagesNote({ messages }: { messages: readonly UIMessage[] }) {
  return messages.length >= MESSAGES_SHOWN && <cite>Only the last {MESSAGES_SHOWN} messages are loaded.</cite>
}

export function Message({ message, children }: { message: UIMessage; children?: React.ReactNode }) {
  const staffName = staffNameOf(message)
  return (
    <article className={message.role}>
      {staffName && <cite>{staffName}, staff</cite>}
      {message.parts.map((part, index) => (
        <Part key={index} part={part} />
      ))}
      <footer>{children}</footer>
    </article>
  )
}

function Part({ part }: { part: UIMessage['parts'][number] }) {
  if (part.type === 'text') return <p>{part.text}</p>
  if (part.type === 'reasoning') return <blockquote>{part.text}</blockquote>
  if (part.type === 'file') return <Attachment file={part} />
  if (!isToolUIPart(part)) return null
  const isSkipped = (part.errorText ?? part.approval?.reason) === SKIPPED
  const isRefused = part.state === 'output-error' && getToolName(part) === 'refund'
  const state = isRefused ? 'Refused' : CALL_STATES[part.state]
  return (
    <aside className={isSkipped ? 'skipped' : part.state}>
      <b>{titleOf(getToolName(part))}</b>
      <span>{[part.input, part.output].map(fieldsOf).filter(Boolean).join(' → ')}</span>
      <small title={part.errorText}>{isSkipped ? 'Skipped' : state}</small>
    </aside>
  )
}

export function Attachment({ file: { mediaType, url, filename = 'Attachment' } }: { file: FileUIPart }) {
  if (mediaType.startsWith('image/')) return <img src={url} alt={filename} />
  // The customer chooses the URL, and a link such as `javascript:` must not reach the staff.
  return (
    <a className="file" href={url.startsWith('data:') ? url : undefined} download={filename}>
      {filename}
    </a>
  )
}

/** Ignores the second click of a double click, which may hit a button that the first click has put there. */
export function Button({ label, onClick, ...props }: { label: string } & React.ComponentProps<'button'>) {
  return (
    <button type="button" onClick={event => event.detail < 2 && onClick?.(event)} {...props}>
      {label}
    </button>
  )
}
