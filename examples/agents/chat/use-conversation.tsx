/** `useChat` with what a real page adds: it loads the stored messages, reconnects, and follows what other tabs send. */
import { useChat } from '@ai-sdk/react'
import { DefaultChatTransport, lastAssistantMessageIsCompleteWithApprovalResponses } from 'ai'
import { useEffect, useMemo, useState } from 'react'

const RECONNECT_MS = 1_000
const pause = () => new Promise(resolve => setTimeout(resolve, RECONNECT_MS))
const isDisconnect = (error: unknown) => error instanceof TypeError

export function useConversation(id: string) {
  const api = `/api/chat/${id}`
  const tabs = useMemo(() => new BroadcastChannel(api), [api])
  const [isOffline, setOffline] = useState(false)
  const [isStale, setStale] = useState(true)
  const [isLoading, setLoading] = useState(false)
  const [loadError, setLoadError] = useState<Error>()

  /** Repeats a request until it reaches the server. A message that arrives twice is answered once. */
  const request: typeof fetch = async (url, init) => {
    for (;;) {
      const response = await fetch(url, init).catch(() => init?.signal?.throwIfAborted())
      setOffline(!response)
      if (response?.ok && init?.method === 'POST') tabs.postMessage('changed')
      if (response) return response
      await pause()
    }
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
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
    onError: error => isDisconnect(error) && setStale(true),
  })
  const isAnswering = chat.status === 'submitted' || chat.status === 'streaming'

  async function load() {
    if (isDisconnect(chat.error)) await pause()
    const response = await request(`${api}?messages=100`)
    if (!response.ok) throw new Error(await response.text())
    chat.setMessages(await response.json())
    await chat.resumeStream()
  }

  /** A message denies the calls that wait for approval, but its stream cannot update the answer before it. */
  async function sendMessage(message: Parameters<typeof chat.sendMessage>[0]) {
    const wasWaiting = chat.messages
      .at(-1)
      ?.parts.some(part => 'approval' in part && part.state === 'approval-requested')
    await chat.sendMessage(message)
    if (wasWaiting) setStale(true)
  }

  useEffect(() => {
    tabs.onmessage = () => setStale(true)
    if (!isStale || isLoading || isAnswering) return
    setStale(false)
    setLoading(true)
    setLoadError(undefined)
    load()
      .catch(error => (isDisconnect(error) ? setStale(true) : setLoadError(error)))
      .finally(() => setLoading(false))
  })

  return {
    ...chat,
    sendMessage,
    isOffline,
    isAnswering,
    isBusy: isStale || isLoading || isAnswering,
    error: loadError ?? (isDisconnect(chat.error) ? undefined : chat.error),
    retry: () => (loadError ? setStale(true) : chat.regenerate()),
    // The `stop` of `useChat` only closes the stream.
    stop: () => request(api, { method: 'DELETE' }),
  }
}
