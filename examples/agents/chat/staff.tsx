/** The staff's page: it lists the chats, and lets the staff approve a call, answer one, reply and take a chat over. */
import type { UIMessage } from 'ai'
import { useEffect, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { CHATS_SHOWN, WAITING_CHATS_SHOWN } from './limits.ts'
import { Button, fieldsOf, Message, OlderMessagesNote, textOf, titleOf } from './parts.tsx'

interface WaitingCall {
  toolCallId: string
  toolName: string
  input: unknown
  for: 'approval' | 'output'
}
interface ListedChat {
  id: string
  isWaiting: boolean
  hasFailed?: boolean
}
interface Chat {
  messages: UIMessage[]
  waiting: WaitingCall[]
  /** Why the assistant's last answer has failed. */
  failure?: string
  isWithStaff: boolean
}
/** Posts an action of staff-routes.ts, and returns whether the server has taken it. */
type Act = (action: object) => Promise<boolean>

const POLL_MS = 500
const POLL_TIMEOUT_MS = 30_000

/** Returns the newest JSON from a URL. While the server is down, the last value stays, and `isStale` is true. */
function usePolled<Value>(url: string): { value: Value | undefined; isStale: boolean } {
  const [isStale, setStale] = useState(false)
  const [value, setValue] = useState<Value>()
  useEffect(() => {
    let isMounted = true
    let version: string | null = null
    async function poll() {
      const response = await fetch(url, { signal: AbortSignal.timeout(POLL_TIMEOUT_MS) }).catch(
        () => undefined,
      )
      const isNew = response?.ok && (version === null || version !== response.headers.get('etag'))
      const loaded = isNew && (await response.json().catch(() => undefined))
      if (!isNew) await response?.body?.cancel()
      if (!isMounted) return
      setStale(!response?.ok)
      if (loaded) {
        version = response.headers.get('etag')
        setValue(loaded)
      }
      setTimeout(poll, POLL_MS)
    }
    void poll()
    return () => {
      isMounted = false
    }
  }, [url])
  return { value, isStale }
}

function Page({ openId }: { openId: string }) {
  const { value: chats, isStale } = usePolled<ListedChat[]>('/api/staff/chats')
  return (
    <div className="desk">
      {isStale && <div role="alert">The server cannot be reached, so this page may be out of date.</div>}
      <nav>
        <h1>Support desk</h1>
        {chats?.length === 0 && 'No customer has written yet.'}
        {chats?.map(({ id, isWaiting, hasFailed }) => (
          <a key={id} href={`#${encodeURIComponent(id)}`} aria-current={id === openId}>
            Chat {id.slice(0, 8)} {isWaiting && <mark>Needs you</mark>}{' '}
            {hasFailed && <mark>Answer failed</mark>}
          </a>
        ))}
        {chats && chats.length >= CHATS_SHOWN && (
          <cite>Older chats are listed only if they need you, up to {WAITING_CHATS_SHOWN} at a time.</cite>
        )}
      </nav>
      {openId ? <OpenChat id={openId} /> : <div className="welcome">Choose a chat.</div>}
    </div>
  )
}

function OpenChat({ id }: { id: string }) {
  const url = `/api/staff/chats/${encodeURIComponent(id)}`
  const { value: chat, isStale } = usePolled<Chat>(url)
  const [problem, setProblem] = useState<string>()
  if (chat === undefined) return isStale && <div className="welcome">This chat cannot be loaded.</div>
  const { messages, waiting, failure, isWithStaff } = chat

  const act: Act = async action => {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(action),
    }
    const response = await fetch(url, init).catch(() => undefined)
    setProblem(
      response?.ok ? undefined : ((await response?.text()) ?? 'The server is not reachable. Try again.'),
    )
    return response?.ok === true
  }

  return (
    <main aria-busy={false}>
      <header>
        <h1>{isWithStaff ? 'You have this chat' : 'The assistant has this chat'}</h1>
        <Button
          label={isWithStaff ? 'Hand back' : 'Take over'}
          onClick={() => act({ type: 'handOver', isWithStaff: !isWithStaff })}
        />
      </header>
      <div className="scroller">
        <div role="log">
          <OlderMessagesNote messages={messages} />
          {messages.map(message => (
            <Message key={message.id} message={message} />
          ))}
          {waiting.map(call => (
            <Decision key={call.toolCallId} call={call} messages={messages} act={act} />
          ))}
          {failure && <div role="alert">The assistant’s last answer has failed: {failure}</div>}
          {problem && <div role="alert">{problem}</div>}
        </div>
      </div>
      <TextForm
        draftKey={`reply:${id}`}
        label="Message"
        button="Send"
        send={(text, id) => act({ type: 'reply', id, text })}
      />
    </main>
  )
}

/** A call that waits, with what the customer has written since. The agent has not read those messages yet. */
function Decision({ call, messages, act }: { call: WaitingCall; messages: UIMessage[]; act: Act }) {
  const { toolCallId } = call
  const answer = messages.findIndex(({ parts }) =>
    parts.some(part => 'toolCallId' in part && part.toolCallId === toolCallId),
  )
  const later = messages.slice(answer + 1).filter(message => message.role === 'user')
  const [decisionId] = useState(() => crypto.randomUUID())
  const decide = (approved: boolean) =>
    act({ type: 'decide', id: `${decisionId}:${approved}`, toolCallId, approved })
  return (
    <section className="decision">
      <div>
        <b>{titleOf(call.toolName)}</b> {fieldsOf(call.input)}
      </div>
      {later.length > 0 && <small>The customer has written since:</small>}
      {later.map(message => (
        <q key={message.id}>{textOf(message) || 'A file'}</q>
      ))}
      {call.for === 'output' ? (
        <TextForm
          draftKey={`answer:${toolCallId}`}
          hint="The customer may see your answer, since the assistant can repeat it."
          label="Answer for the assistant"
          button="Answer"
          send={(text, id) => act({ type: 'answer', id, toolCallId, text })}
        />
      ) : (
        <div className="controls">
          <Button label="Approve" className="primary" onClick={() => decide(true)} />
          <Button label="Deny" onClick={() => decide(false)} />
        </div>
      )}
    </section>
  )
}

/**
 * Keeps a draft in the tab's storage, so that it outlasts a look at another chat. A text keeps its id until the server
 * has taken it, so a text that is sent twice counts once.
 */
function useDraft(key: string) {
  const draftOf = (text: string) => ({ id: crypto.randomUUID(), text })
  const [draft, setDraft] = useState<{ id: string; text: string }>(
    () => JSON.parse(sessionStorage.getItem(key) ?? 'null') ?? draftOf(''),
  )
  function setText(text: string) {
    const next = draftOf(text)
    sessionStorage.setItem(key, JSON.stringify(next))
    setDraft(next)
  }
  /** Empties the field, unless the text was changed while this draft was being sent. */
  function clear() {
    if (JSON.parse(sessionStorage.getItem(key) ?? '{}').id === draft.id) setText('')
  }
  return { ...draft, setText, clear }
}

interface TextFormProps {
  draftKey: string
  label: string
  hint?: string
  button: string
  send(text: string, id: string): Promise<boolean>
}

function TextForm({ draftKey, label, hint, button, send }: TextFormProps) {
  const { id, text, setText, clear } = useDraft(draftKey)
  async function submit(event: React.SyntheticEvent) {
    event.preventDefault()
    if (await send(text, id)) clear()
  }
  return (
    <form onSubmit={submit}>
      {hint && <small>{hint}</small>}
      <div className="controls">
        <textarea
          aria-label={label}
          placeholder={label}
          rows={1}
          value={text}
          onChange={event => setText(event.target.value)}
        />
        <Button label={button} className="primary" disabled={text.trim() === ''} onClick={submit} />
      </div>
    </form>
  )
}

addEventListener('hashchange', () => location.reload())
createRoot(document.getElementById('chat')!).render(
  <Page openId={decodeURIComponent(location.hash.slice(1))} />,
)
