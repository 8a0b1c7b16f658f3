/** `useChat` with what a real page adds: it loads the stored messages, reconnects, and follows what others write. */
import { useChat } from '@ai-sdk/react'
import { DefaultChatTransport, type UIMessage } from 'ai'
import { useEffect, useRef, useState } from 'react'
import { MESSAGES_SHOWN } from './limits.ts'

const RECONNECT_MS = 1_000
const pause = () => new Promise(resolve => setTimeout(resolve, RECONNECT_MS))
const isDisconnect = (error: unknown): boolean => error instanceof TypeError

/** The server has refused a request, because it would undo the work of the staff, or is too large. */
class Refused extends Error {}

/** Only the text of a 409 is meant for a customer. The server's other texts are for developers. */
async function errorOf(response: Response): Promise<Error> {
  const text = await response.text()
  if (response.status === 409) return new Refused(text)
  if (response.status === 400 || response.status === 413)
    return new Refused('we cannot take this message. It may be too long, or its files may be too large')
  return new Error('Something went wrong on our side.')
}

export function useConversation(id: string) {
  const api = `/api/chat/${id}`
  const [isOffline, setOffline] = useState(false)
  const [isStale, setStale] = useState(true)
  const [isLoading, setLoading] = useState(false)
  const [isPosting, setPosting] = useState(false)
  /** Set if stored messages were merged with a stream. They are loaded once more when that stream has ended. */
  const [isMerged, setMerged] = useState(false)
  const [loadError, setLoadError] = useState<Error>()
  const [refusal, setRefusal] = useState<string>()
  const refusals = useRef(0)

  /** Repeats a request until it reaches the server. A message that arrives twice is answered once. */
  const request: typeof fetch = async (url, init) => {
    for (;;) {
      const response = await fetch(url, init).catch(() => init?.signal?.throwIfAborted())
      setOffline(!response)
      if (response && init?.method === 'POST') setPosting(false)
      if (response?.ok) return response
      if (response) throw await errorOf(response)
      await pause()
    }
  }

  function onError(error: Error) {
    if (error instanceof Refused) {
      refusals.current++
      setRefusal(error.message)
    }
    // Before an edit or a regeneration, `useChat` has removed messages that the server has kept.
    if (error instanceof Refused || isDisconnect(error)) setStale(true)
  }

  const chat = useChat({
    id,
    transport: new DefaultChatTransport({
      fetch: request,
      // The agent has the history, so earlier messages and their files are not posted again.
      prepareSendMessagesRequest: ({ messages, trigger, messageId }) => ({
        api,
        body: { messages: messages.slice(-2), trigger, messageId },
      }),
    }),
    onError,
  })
  const isAnswering = isPosting || chat.status === 'submitted' || chat.status === 'streaming'
  const isAnsweringNow = useRef(isAnswering)
  isAnsweringNow.current = isAnswering

  async function load() {
    if (isDisconnect(chat.error)) await pause()
    const response = await request(`${api}?messages=${MESSAGES_SHOWN}`)
    const stored: UIMessage[] = await response.json()
    const isStreaming = isAnsweringNow.current
    setMerged(isStreaming)
    chat.setMessages(shown => (isStreaming ? merged(shown, stored) : stored))
    if (!isStreaming) void chat.resumeStream()
  }

  /**
   * Closes the stream of an answer in progress before a new request, since `useChat` follows one stream at a time.
   * @returns false if the server has refused the request
   */
  async function post(send: () => Promise<void>) {
    setRefusal(undefined)
    setPosting(true)
    await chat.stop()
    const refusalsBefore = refusals.current
    await send()
    return refusals.current === refusalsBefore
  }

  useEffect(() => {
    const changes = new EventSource(`${api}/changes`)
    changes.onmessage = () => setStale(true)
    return () => changes.close()
  }, [api])

  const needsLoad = isStale || (isMerged && !isAnswering)
  useEffect(() => {
    if (!needsLoad || isLoading || isPosting) return
    setStale(false)
    setMerged(false)
    setLoading(true)
    setLoadError(undefined)
    load()
      .catch(error => (isDisconnect(error) ? setStale(true) : setLoadError(error)))
      .finally(() => setLoading(false))
  })

  const isExplained = isDisconnect(chat.error) || chat.error instanceof Refused
  return {
    messages: chat.messages,
    sendMessage: (message: Parameters<typeof chat.sendMessage>[0]) => post(() => chat.sendMessage(message)),
    regenerate: (messageId: string) => post(() => chat.regenerate({ messageId })),
    isOffline,
    isAnswering,
    isPosting,
    isBusy: needsLoad || isLoading || isAnswering,
    refusal,
    error: loadError ?? (isExplained ? undefined : chat.error),
    retry: () => (loadError ? setStale(true) : post(chat.regenerate)),
    // The `stop` of `useChat` only closes the stream.
    stop: () => request(api, { method: 'DELETE' }).catch(onError),
  }
}

/** Returns the stored messages, together with what the page has been streamed and the server has not stored yet. */
function merged(shown: UIMessage[], stored: UIMessage[]): UIMessage[] {
  const stepsOf = ({ parts }: UIMessage) => parts.filter(part => part.type === 'step-start').length
  const newest = stored.map(
    message => shown.find(other => other.id === message.id && stepsOf(other) > stepsOf(message)) ?? message,
  )
  const lastStored = shown.findLastIndex(message => stored.some(other => other.id === message.id))
  return [...newest, ...shown.slice(lastStored + 1)]
}
