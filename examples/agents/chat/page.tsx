/** The chat page: plain `useChat`, which resumes when the page loads and after a lost connection. */
import { useChat } from '@ai-sdk/react'
import { DefaultChatTransport, getToolName, isToolUIPart, type UIMessage } from 'ai'
import { useEffect } from 'react'
import { createRoot } from 'react-dom/client'

const RECONNECT_MS = 1_000

if (!/^#[\w-]+$/.test(location.hash)) location.hash = crypto.randomUUID()
const id = location.hash.slice(1)

// The server has the history, so only the new message is sent.
const transport = new DefaultChatTransport({
  prepareSendMessagesRequest: ({ messages }) => ({ body: { id, message: messages.at(-1) } }),
})

const post = (action: string, body = {}) =>
  fetch(`/api/chat/${id}/${action}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  })

function Chat({ stored }: { stored: UIMessage[] }) {
  const { messages, sendMessage, regenerate, resumeStream, status, error } = useChat({
    id,
    messages: stored,
    transport,
    resume: true,
  })
  const isOffline = error instanceof TypeError
  const isBusy = status === 'submitted' || status === 'streaming'
  // A message that may not have arrived is sent again; the agent ignores a duplicate.
  const reconnect = messages.at(-1)?.role === 'user' ? regenerate : resumeStream
  useEffect(() => {
    if (!isOffline) return
    const timer = setInterval(reconnect, RECONNECT_MS)
    return () => clearInterval(timer)
  }, [isOffline, reconnect])

  return (
    <main data-status={status}>
      <h1>Tea shop support</h1>
      {messages.map(message => (
        <article key={message.id} className={message.role}>
          {message.parts.map((part, index) => (
            <Part key={index} part={part} />
          ))}
        </article>
      ))}
      {isOffline && <p role="alert">Connection lost. Reconnecting…</p>}
      {error && !isOffline && (
        <p role="alert">
          The answer failed: {error.message}{' '}
          <button type="button" onClick={() => regenerate()}>
            Retry
          </button>
        </p>
      )}
      <form action={form => void sendMessage({ text: String(form.get('text')) })}>
        <input name="text" aria-label="Message" placeholder="Ask for a refund" autoComplete="off" required />
        <button type="submit" disabled={isBusy || isOffline}>
          Send
        </button>
        <button type="button" disabled={!isBusy} onClick={() => post('stop')}>
          Stop
        </button>
      </form>
    </main>
  )
}

function Part({ part }: { part: UIMessage['parts'][number] }) {
  if (part.type === 'text') return <p>{part.text}</p>
  if (!isToolUIPart(part)) return null
  const decide = (approved: boolean) => post('approval', { toolCallId: part.toolCallId, approved })
  return (
    <aside>
      {getToolName(part)} {JSON.stringify(part.input)} →{' '}
      {part.state === 'approval-requested' ? (
        <>
          <button type="button" onClick={() => decide(true)}>
            Approve
          </button>{' '}
          <button type="button" onClick={() => decide(false)}>
            Deny
          </button>
        </>
      ) : (
        (JSON.stringify(part.output) ?? part.state)
      )}
    </aside>
  )
}

const stored = await (await fetch(`/api/chat/${id}`)).json()
createRoot(document.getElementById('chat')!).render(<Chat stored={stored} />)
