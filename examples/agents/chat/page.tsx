/** The customer's page: attachments, regenerate, edit and stop. The address holds the id of the conversation. */
import { convertFileListToFileUIParts, type FileUIPart, type UIMessage } from 'ai'
import { useEffect, useRef, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { FILE_BYTES_MAX, FILE_MEGABYTES_MAX } from './limits.ts'
import { Attachment, Button, Message, OlderMessagesNote, staffNameOf, textOf } from './parts.tsx'
import { useConversation } from './use-conversation.tsx'

type Chat = ReturnType<typeof useConversation>
/** With `messageId`, it replaces that message. */
type Draft = { text: string; files: FileUIPart[]; messageId?: string }

const EMPTY: Draft = { text: '', files: [] }
const SUGGESTIONS = ['My teapot arrived broken. Please refund order o-1.', 'Can I get a discount?']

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
          <OlderMessagesNote messages={chat.messages} />
          {chat.messages.map(message => (
            <Message key={message.id} message={message}>
              <Actions chat={chat} message={message} edit={setDraft} />
            </Message>
          ))}
          {chat.isAnswering && <div className="typing">● ● ●</div>}
          {chat.refusal && <div role="alert">Sorry, {chat.refusal}.</div>}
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

function Actions({ chat, message, edit }: { chat: Chat; message: UIMessage; edit(draft: Draft): void }) {
  const { id: messageId, role, parts } = message
  if (staffNameOf(message) !== undefined) return null
  if (role !== 'user')
    return <Button label="Regenerate" disabled={chat.isPosting} onClick={() => chat.regenerate(messageId)} />
  const draft = { text: textOf(message), files: parts.filter(part => part.type === 'file'), messageId }
  return <Button label="Edit" disabled={chat.isPosting} onClick={() => edit(draft)} />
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
  const [tooLarge, setTooLarge] = useState<string>()
  const canSend = !chat.isPosting && (text.trim() !== '' || files.length > 0)
  useEffect(() => void (messageId && field.current?.focus()), [messageId])

  async function send(event: React.SyntheticEvent) {
    event.preventDefault()
    if (!canSend) return
    // Another tab may have replaced the message that is being edited.
    const edited = chat.messages.find(message => message.id === messageId)
    setDraft(EMPTY)
    setTooLarge(undefined)
    if (await chat.sendMessage({ ...(text.trim() && { text }), files, messageId: edited?.id })) return
    // A refused message returns to the field. A refused edit can then be sent as a new message.
    setDraft(now => ({ text: `${text}\n${now.text}`.trim(), files: [...files, ...now.files] }))
  }
  async function attach(input: HTMLInputElement) {
    const refused = [...(input.files ?? [])].find(({ size }) => size > FILE_BYTES_MAX)
    setTooLarge(refused?.name)
    const added = refused ? [] : await convertFileListToFileUIParts(input.files ?? undefined)
    input.value = ''
    setDraft(now => ({ ...now, files: [...now.files, ...added] }))
  }

  return (
    <form onSubmit={send}>
      {tooLarge && (
        <div role="alert">
          Sorry, {tooLarge} is too large. Please choose files of up to {FILE_MEGABYTES_MAX} MB.
        </div>
      )}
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
        {chat.isAnswering && <Button label="Stop" onClick={chat.stop} />}
        <Button label="Send" className="primary" disabled={!canSend} onClick={send} />
      </div>
    </form>
  )
}

if (!/^#[\w-]+$/.test(location.hash)) history.replaceState(null, '', `#${crypto.randomUUID()}`)
addEventListener('hashchange', () => location.reload())
createRoot(document.getElementById('chat')!).render(<Page id={location.hash.slice(1)} />)
