/** The routes of the staff's page. They show everything of a chat, so a real server lets only its staff use them. */
import { Hono } from 'hono'
import { csrf } from 'hono/csrf'
import type { Runtime } from 'perdure'
import { chatMessages } from 'perdure/agents'
import { z } from 'zod'
import { type defineSupport, handover, type Stamp } from './actors.ts'
import { CHATS_SHOWN, MESSAGES_SHOWN, WAITING_CHATS_SHOWN } from './limits.ts'

/** A real server takes the name from the login. */
const STAFF_NAME = 'Ann'
const TOO_LATE = 'Too late: this call no longer waits. It has been decided, or its time has run out.'

/** The page chooses the id of an action, so that an action which is sent twice gets its first response again. */
const id = z.string()
const toolCallId = z.string()
const text = z.string().trim().min(1)
const action = z.discriminatedUnion('type', [
  z.object({ type: z.literal('decide'), id, toolCallId, approved: z.boolean() }),
  z.object({ type: z.literal('answer'), id, toolCallId, text }),
  z.object({ type: z.literal('reply'), id, text }),
  z.object({ type: z.literal('handOver'), isWithStaff: z.boolean() }),
])

interface ListedChat {
  id: string
  isWaiting: boolean
  /** Whether the assistant's last answer has failed. */
  hasFailed?: boolean
}

export function staffRoutes(runtime: Runtime, support: ReturnType<typeof defineSupport>): Hono {
  const routes = new Hono().use(csrf())

  // The chats that wait for a decision or a reply come first, longest first. Those with the latest messages follow.
  routes.get('/chats', async context => {
    const chats = new Map<string, ListedChat>()
    const longestFirst = {
      where: { waitingSince: { gte: 0 } },
      orderBy: 'waitingSince',
      limit: WAITING_CHATS_SHOWN,
    } as const
    for await (const { key } of runtime.list(support, longestFirst))
      chats.set(key, { id: key, isWaiting: true })
    for await (const { key } of runtime.list(support, { orderBy: '-writtenAt', limit: CHATS_SHOWN })) {
      if (chats.has(key)) continue
      const snapshot = await runtime.actor(support, key).getSnapshot()
      chats.set(key, { id: key, isWaiting: false, hasFailed: snapshot?.context.error !== undefined })
    }
    return context.json([...chats.values()])
  })

  routes.get('/chats/:id', async context => {
    const id = context.req.param('id')
    const chat = runtime.actor(support, id)
    const snapshot = await chat.getSnapshot()
    if (snapshot === undefined) return context.text('There is no such chat.', 404)
    const isWithStaff = (await runtime.actor(handover, id).getSnapshot())?.context.isWithStaff ?? false
    // The page polls, and the messages may have large files. So an unchanged chat is not sent again.
    const version = `"${snapshot.seq}-${isWithStaff}"`
    context.header('etag', version)
    context.header('cache-control', 'private, no-cache')
    if (context.req.header('if-none-match') === version) return context.body(null, 304)
    return context.json({
      messages: await chatMessages(chat, { last: MESSAGES_SHOWN, atSeq: snapshot.seq }),
      waiting: snapshot.context.waiting,
      failure: snapshot.context.error?.message,
      isWithStaff,
    })
  })

  routes.post('/chats/:id', async context => {
    const id = context.req.param('id')
    const chat = runtime.actor(support, id)
    const { data: posted, error } = action.safeParse(await context.req.json().catch(() => undefined))
    if (posted === undefined) return context.text(z.prettifyError(error), 400)
    if (posted.type === 'handOver') {
      await runtime.actor(handover, id).ask({ type: 'set', isWithStaff: posted.isWithStaff })
      return context.body(null, 204)
    }
    if (posted.type === 'reply') {
      const parts = [{ type: 'text', text: posted.text } as const]
      const metadata: Stamp = { at: Date.now(), by: STAFF_NAME }
      const message = { id: posted.id, role: 'assistant', metadata, parts } as const
      await chat.ask({ type: 'MESSAGE', mode: 'append', message })
      return context.body(null, 204)
    }
    const { toolCallId } = posted
    const { handled } = await chat.ask(
      posted.type === 'decide'
        ? { type: 'TOOL_APPROVAL', toolCallId, approved: posted.approved, by: STAFF_NAME }
        : { type: 'TOOL_OUTPUT', toolCallId, output: posted.text },
      { id: posted.id },
    )
    return handled ? context.body(null, 204) : context.text(TOO_LATE, 409)
  })

  return routes
}
