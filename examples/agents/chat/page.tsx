/** The chat page: attachments, regenerate, edit, approvals and stop. The address holds the id of the conversation. */
import { convertFileListToFileUIParts, type FileUIPart, getToolName, isToolUIPart, type UIMessage } from 'ai'
import { useEffect, useRef, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { useConversation } from './use-conversation.js'

type Chat = ReturnType<typeof useConversation>
/** With `messageId`, it replaces that message. */
type Draft = { text: string; files: FileUIPart[]; messageId?: string }

const EMPTY: Draft = { text: '', files: [] }
const SUGGESTIONS = ['My teapot arrived broken. Please refund order o-1.', 'How do I brew green tea?']
const TOOL_TITLES: Record<string, string> = { findOrder: 'Look up order', refund: 'Refund' }
const CALL_STATES = {
  'input-streaming': 'Preparing',
  'input-available': 'Running',
  'approval-requested': 'Needs approval',
  'approval-responded': 'Decided',
  'output-available': 'Done',
  'output-error': 'Failed',
  'output-denied': 'Denied',
}

function Page({ id }: { id: string }) {
  const chat = useConversation(id)
  const [draft, setDraft] = useState(EMPTY)
  const isEmpty = chat.messages.length === 0 && !chat.isBusy
  return (
    <main aria-busy={chat.isBusy}>
      <header>
        <h1>Tea shop support</h1>
        {chat.isOffline && <span role="status">Reconnecting…</span>}
        <a href="/">New chat</a>
      </header>
      <div className="scroller">
        <div role="log">
          {isEmpty && (
            <div className="welcome">
              <h2>How can we help?</h2>
              {SUGGESTIONS.map(text => (
                <Button key={text} label={text} onClick={() => chat.sendMessage({ text })} />
              ))}
            </div>
          )}
          {chat.messages.map(message => (
            <Message key={message.id} chat={chat} message={message} edit={setDraft} />
          ))}
          {chat.isAnswering && <div className="typing">● ● ●</div>}
          {chat.error && (
            <div role="alert">
              {chat.error.message} <Button label="Retry" onClick={chat.retry} />
            </div>
          )}
        </div>
      </div>
      <Composer chat={chat} draft={draft} setDraft={setDraft} />
    </main>
  )
}

function Message({ chat, message, edit }: { chat: Chat; message: UIMessage; edit(draft: Draft): void }) {
  const { id: messageId, role, parts } = message
  const text = parts.map(part => (part.type === 'text' ? part.text : '')).join('')
  const files = parts.filter(part => part.type === 'file')
  return (
    <article className={role}>
      {parts.map((part, index) => (
        <Part key={index} chat={chat} part={part} />
      ))}
      <footer>
        {role === 'user' ? (
          <Button label="Edit" disabled={chat.isBusy} onClick={() => edit({ text, files, messageId })} />
        ) : (
          <Button label="Regenerate" disabled={chat.isBusy} onClick={() => chat.regenerate({ messageId })} />
        )}
      </footer>
    </article>
  )
}

function Part({ chat, part }: { chat: Chat; part: UIMessage['parts'][number] }) {
  if (part.type === 'text') return <p>{part.text}</p>
  if (part.type === 'file') return <Attachment file={part} />
  if (!isToolUIPart(part)) return null
  const decide = (approved: boolean) => chat.addToolApprovalResponse({ id: part.approval!.id, approved })
  const fields = Object.entries(part.input ?? {}).map(([name, value]) => `${name}: ${value}`)
  return (
    <aside className={part.state}>
      <b>{TOOL_TITLES[getToolName(part)] ?? getToolName(part)}</b>
      <span>{fields.join(', ')}</span>
      <small title={part.errorText}>{CALL_STATES[part.state]}</small>
      {part.state === 'approval-requested' && (
        <div>
          <Button label="Approve" className="primary" disabled={chat.isBusy} onClick={() => decide(true)} />
          <Button label="Deny" disabled={chat.isBusy} onClick={() => decide(false)} />
        </div>
      )}
    </aside>
  )
}

function Attachment({ file: { mediaType, url, filename = 'Attachment' } }: { file: FileUIPart }) {
  if (mediaType.startsWith('image/')) return <img src={url} alt={filename} />
  return (
    <a className="file" href={url} download={filename}>
      {filename}
    </a>
  )
}

function Composer({
  chat,
  draft,
  setDraft,
}: {
  chat: Chat
  draft: Draft
  setDraft: React.Dispatch<React.SetStateAction<Draft>>
}) {
  const { text, files, messageId } = draft
  const field = useRef<HTMLTextAreaElement>(null)
  const picker = useRef<HTMLInputElement>(null)
  const canSend = !chat.isBusy && (text.trim() !== '' || files.length > 0)
  useEffect(() => void (messageId && field.current?.focus()), [messageId])

  function send(event: React.SyntheticEvent) {
    event.preventDefault()
    if (!canSend) return
    // Another tab may have replaced the message that is being edited.
    const edited = chat.messages.find(message => message.id === messageId)
    void chat.sendMessage({ ...(text.trim() && { text }), files, messageId: edited?.id })
    setDraft(EMPTY)
  }
  async function attach(input: HTMLInputElement) {
    const added = await convertFileListToFileUIParts(input.files ?? undefined)
    input.value = ''
    setDraft(now => ({ ...now, files: [...now.files, ...added] }))
  }

  return (
    <form onSubmit={send}>
      {messageId && (
        <div className="editing">
          Sending replaces this message and all after it.{' '}
          <Button label="Cancel" onClick={() => setDraft(EMPTY)} />
        </div>
      )}
      {files.map((file, index) => (
        <figure key={index}>
          <Attachment file={file} />
          <Button
            label="Remove"
            onClick={() => setDraft({ ...draft, files: files.filter(candidate => candidate !== file) })}
          />
        </figure>
      ))}
      <div className="controls">
        <input
          ref={picker}
          type="file"
          accept="image/*,.pdf"
          multiple
          hidden
          onChange={event => attach(event.target)}
        />
        <Button label="Attach" onClick={() => picker.current?.click()} />
        <textarea
          ref={field}
          aria-label="Message"
          placeholder="Write a message"
          rows={1}
          value={text}
          onChange={({ target: { value } }) => setDraft(now => ({ ...now, text: value }))}
          onKeyDown={event =>
            event.key === 'Enter' && !event.shiftKey && !event.nativeEvent.isComposing && send(event)
          }
        />
        {chat.isAnswering ? (
          <Button key="stop" label="Stop" onClick={chat.stop} />
        ) : (
          <Button key="send" label="Send" className="primary" disabled={!canSend} onClick={send} />
        )}
      </div>
    </form>
  )
}

function Button({ label, ...props }: { label: string } & React.ComponentProps<'button'>) {
  return (
    <button type="button" {...props}>
      {label}
    </button>
  )
}

if (!/^#[\w-]+$/.test(location.hash)) history.replaceState(null, '', `#${crypto.randomUUID()}`)
addEventListener('hashchange', () => location.reload())
createRoot(document.getElementById('chat')!).render(<Page id={location.hash.slice(1)} />)
