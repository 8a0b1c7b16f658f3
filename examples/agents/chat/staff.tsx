/** The staff's page: it lists the chats, and lets the staff approve a call, answer one, reply and take a chat over. */
import type { UIMessage } from 'ai'
import { useEffect, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { Button, fieldsOf, Message, textOf, titleOf } from './parts.tsx'

interface WaitingCall {
  toolCallId: string
  toolName: string
  input: unknown
  for: 'approval' | 'output'
}
interface Chat {
  messages: UIMessage[]
  waiting: WaitingCall[]
  isWithStaff: boolean
}
/** Posts an action of staff-routes.ts, and returns whether the server has taken it. */
type Act = (action: object) => Promise<boolean>

const POLL_MS = 500

/** Returns the newest JSON from a URL. While the server is down, the last value stays. */
function usePolled<Value>(url: string): Value | undefined {
  const [value, setValue] = useState<Value>()
  useEffect(() => {
    let isMounted = true
    let version: string | null = null
    async function poll() {
      const response = await fetch(url).catch(() => undefined)
      const isNew = response?.ok && (version === null || version !== response.headers.get('etag'))
      const loaded = isNew && (await response.json().catch(() => undefined))
      if (!isNew) await response?.body?.cancel()
      if (!isMounted) return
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
  return value
}

function Page({ openId }: { openId: string }) {
  const chats = usePolled<{ id: string; isWaiting: boolean }[]>('/api/staff/chats')
  return (
    <div className="desk">
      <nav>
        <h1>Support desk</h1>
        {chats?.length === 0 && 'No customer has written yet.'}
        {chats?.map(({ id, isWaiting }) => (
          <a key={id} href={`#${encodeURIComponent(id)}`} aria-current={id === openId}>
            Chat {id.slice(0, 8)} {isWaiting && <mark>Needs you</mark>}
          </a>
        ))}
      </nav>
      {openId ? <OpenChat id={openId} /> : <div className="welcome">Choose a chat.</div>}
    </div>
  )
}

function OpenChat({ id }: { id: string }) {
  const url = `/api/staff/chats/${encodeURIComponent(id)}`
  const chat = usePolled<Chat>(url)
  const [problem, setProblem] = useState<string>()
  if (chat === undefined) return null
  const { messages, waiting, isWithStaff } = chat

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
          {messages.map(message => (
            <Message key={message.id} message={message} />
          ))}
          {waiting.map(call => (
            <Decision key={call.toolCallId} call={call} messages={messages} act={act} />
          ))}
          {problem && <div role="alert">{problem}</div>}
        </div>
      </div>
      <TextForm label="Message" button="Send" send={(text, id) => act({ type: 'reply', id, text })} />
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
  const decide = (approved: boolean) => act({ type: 'decide', toolCallId, approved })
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
          label="Answer for the assistant"
          button="Answer"
          send={text => act({ type: 'answer', toolCallId, text })}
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

function TextForm({
  label,
  button,
  send,
}: {
  label: string
  button: string
  send(text: string, id: string): Promise<boolean>
}) {
  // A draft keeps its id until the server has taken it, so a reply that is sent twice is added once.
  const newDraft = () => ({ id: crypto.randomUUID(), text: '' })
  const [{ id, text }, setDraft] = useState(newDraft)
  async function submit(event: React.SyntheticEvent) {
    event.preventDefault()
    if (await send(text, id)) setDraft(newDraft())
  }
  return (
    <form onSubmit={submit}>
      <div className="controls">
        <textarea
          aria-label={label}
          placeholder={label}
          rows={1}
          value={text}
          onChange={event => setDraft({ id, text: event.target.value })}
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
