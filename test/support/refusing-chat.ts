/** A chat whose provider has the rules of provider-rules.ts, and a filter that refuses the word POISON. */
import { tool } from 'ai'
import { z } from 'zod'
import { type Answer, type ChatRequest, callsTools, says, status } from '#examples/agents/model-server.ts'
import type { AgentData } from '#machines/agent/state.ts'
import { agentFixture, type TestSettings } from './agent-fixture.ts'
import { FORMATS } from './provider-formats.ts'
import { claudeRefuses, claudeSends, FILTERED, formProblem } from './provider-rules.ts'

type Provider = Parameters<typeof formProblem>[0]

export const tools = { refund: tool({ inputSchema: z.object({ order: z.string() }), execute: () => 'paid' }) }
export const refund = (order: string) => callsTools(['refund', { order }])

export function refusingProvider(provider: Provider) {
  /** The responses to the next requests that pass the rules. Any later request gets "Gladly." */
  const next: Answer[] = []
  /** The messages of all requests, as JSON. */
  const requests: string[] = []
  const filter = { pattern: /POISON/, charsMax: Number.POSITIVE_INFINITY }
  function script(request: ChatRequest): Answer {
    const sent = JSON.stringify(request.messages)
    requests.push(sent)
    const problem = sent.length > filter.charsMax ? 'prompt is too long' : formProblem(provider, request)
    if (problem !== undefined) return status(400, {}, problem)
    if (provider !== 'claude') return filter.pattern.test(sent) ? FILTERED : (next.shift() ?? says('Gladly.'))
    if (filter.pattern.test(sent)) return claudeRefuses
    return next.shift() ?? claudeSends({ type: 'text', id: 'text', text: 'Gladly.' })
  }
  return { next, requests, filter, script }
}

export async function refusingChat(provider: Provider, settings: TestSettings = {}) {
  const standIn = refusingProvider(provider)
  const logged: string[] = []
  const log = (_: object, message: string) => void logged.push(message)
  const fixture = await agentFixture(
    standIn.script,
    (model, url) => ({
      tools,
      ...settings,
      model: provider === 'claude' ? FORMATS.anthropic.model(url) : model,
    }),
    { logger: { warn: log, error: log } },
  )
  const data = async () => (await fixture.actor.getSnapshot())!.context as unknown as AgentData
  /** Returns the requests that an event has caused. */
  async function send(event: object, until: string): Promise<string[]> {
    const before = standIn.requests.length
    await fixture.actor.ask(event as never, { until })
    return standIn.requests.slice(before)
  }
  return {
    ...fixture,
    ...standIn,
    logged,
    window: async () => (await data()).window!,
    say: (message: string, until = 'idle') => send({ type: 'MESSAGE', message }, until),
    decide: async (approved: boolean, reason?: string, until = 'idle') =>
      send(
        { type: 'TOOL_APPROVAL', toolCallId: (await data()).waiting[0]!.toolCallId, approved, reason },
        until,
      ),
  }
}
