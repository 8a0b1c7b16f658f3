/** The class behind `useChat` with its default transport, connected to a function in place of a server. */
import {
  AbstractChat,
  type ChatInit,
  type ChatState,
  DefaultChatTransport,
  isToolUIPart,
  type UIMessage,
} from 'ai'
import { until } from './until.ts'

export class ChatPage extends AbstractChat<UIMessage> {
  /** The methods of its requests, with the statuses of their responses. */
  readonly requests: string[]

  constructor(
    serve: (request: Request) => Promise<Response>,
    { messages = [], ...init }: ChatInit<UIMessage> = {},
  ) {
    const requests: string[] = []
    const state: ChatState<UIMessage> = {
      status: 'ready',
      error: undefined,
      messages,
      snapshot: structuredClone,
      pushMessage: one => {
        state.messages = [...state.messages, structuredClone(one)]
      },
      popMessage: () => {
        state.messages = state.messages.slice(0, -1)
      },
      replaceMessage: (index, one) => {
        state.messages = state.messages.with(index, structuredClone(one))
      },
    }
    const transport = new DefaultChatTransport({
      api: 'http://127.0.0.1/api/chat',
      async fetch(url, options) {
        const response = await serve(new Request(url, options))
        requests.push(`${options?.method} ${response.status}`)
        return response
      },
    })
    super({ state, transport, ...init })
    this.requests = requests
  }

  /** The texts of its messages, and the states of their tool calls. */
  get text(): string {
    return textOfMessages(this.messages)
  }

  get lastCall() {
    return this.messages.flatMap(one => one.parts).findLast(isToolUIPart)!
  }

  async shows(text: string, status?: string): Promise<void> {
    await until(
      () => (this.text === text && (status === undefined || this.status === status)) || undefined,
      () => `${this.status} ${this.error ?? ''}: ${this.text}`,
    )
  }
}

export function textOfMessages(messages: readonly UIMessage[]): string {
  const textOf = (part: UIMessage['parts'][number]) =>
    isToolUIPart(part) ? `[${part.state}]` : part.type === 'text' ? part.text : ''
  return messages.map(one => one.parts.map(textOf).join('')).join(' | ')
}
