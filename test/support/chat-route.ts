/** An agent behind `chatResponse`, with the requests that a page or a forger can make. */
import type { ChatInit, UIMessage } from 'ai'
import type { Script } from '#examples/agents/model-server.ts'
import { type ChatResponseOptions, chatResponse } from '#machines/agent/index.ts'
import { agentFixture, type TestSettings } from './agent-fixture.ts'
import { ChatPage, textOfMessages } from './chat-page.ts'

const ROUTE = 'http://127.0.0.1/api/chat'

export const written = (id: string, text: string, role: UIMessage['role'] = 'user'): UIMessage => ({
  id,
  role,
  parts: [{ type: 'text', text }],
})

/** The event with a reply by the staff. */
export const staffReply = (id: string, text: string) =>
  ({ type: 'MESSAGE', mode: 'append', message: written(id, text, 'assistant') }) as const

export function routeOf(chat: Parameters<typeof chatResponse>[0], options: ChatResponseOptions) {
  // As in a program in JavaScript, the options may lack a list of tools.
  const serve = (request: Request) => chatResponse(chat, request, options as never)
  const stored = async () => (await (await serve(new Request(`${ROUTE}?messages`))).json()) as UIMessage[]
  return {
    serve,
    stored,
    transcript: async () => textOfMessages(await stored()),
    resume: () => serve(new Request(ROUTE)),
    stop: () => serve(new Request(ROUTE, { method: 'DELETE' })),
    post: (body: unknown) => serve(new Request(ROUTE, { method: 'POST', body: JSON.stringify(body) })),
    /** A page that has just loaded. */
    page: async (init: ChatInit<UIMessage> = {}) =>
      new ChatPage(serve, { messages: await stored(), ...init }),
  }
}

export async function routeFixture(script: Script, settings: TestSettings, options: ChatResponseOptions) {
  const fixture = await agentFixture(script, () => settings)
  return {
    ...fixture,
    ...routeOf(fixture.actor, options),
    /** The texts of the newest request to the model. */
    sent: () => fixture.server.prompts.at(-1)!.map(message => message.content ?? 'call'),
    waitingCalls: async () => (await fixture.actor.waitFor('#waiting')).context.waiting,
  }
}
