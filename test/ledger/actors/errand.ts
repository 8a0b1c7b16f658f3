/** A workflow that makes the mistake which its input names, until the code is corrected for its key. */
import { tool } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { z } from 'zod'
import { defineAgent } from '#machines/agent/index.ts'
import { type AnyDefinition, defineWorkflow, NonRetryableError, type Step, step } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import { generated } from './agent.ts'

export type Mistake =
  'latePatch' | 'missingInput' | 'returnedGenerator' | 'uncaughtSubclass' | 'laxToolSchema'

class Declined extends NonRetryableError {}

export function approvingAgent(outside: Outside): AnyDefinition {
  const model = new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      if (prompt.length > 1) return generated({ type: 'text', text: 'done' })
      const input = JSON.stringify({ key: Object(prompt[0]?.content[0]).text })
      return generated({ type: 'tool-call', toolCallId: 'call', toolName: 'pay', input })
    },
  })
  const pay = tool({
    inputSchema: z.object({ key: z.string().refine(key => outside.uncorrected.has(key)) }),
    execute: ({ key }, { toolCallId, abortSignal }) =>
      outside.call(`${key}.tool`, toolCallId, { signal: abortSignal! }),
  })
  return defineAgent({
    type: 'approver',
    version: '1',
    model,
    maxRetries: Infinity,
    tools: { pay },
    toolApproval: { pay: 'user-approval' },
  })
}

/** Whatever the mistake, a run must call `pay` and `ship`, and nothing else. */
export function errandWorkflow(outside: Outside): AnyDefinition {
  return defineWorkflow({
    type: 'errand',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    actors: { approver: approvingAgent(outside) },
    *run({ approver, key, patched, receive }, mistake: Mistake) {
      const isCorrected = !outside.uncorrected.has(key)
      const call = (name: string): Step<string> =>
        step(name, attempt => outside.call(`${key}.${name}`, attempt.idempotencyKey, attempt))
      function* skipped(): Step<void> {
        yield* call('skipped')
      }
      if (mistake === 'latePatch' && isCorrected && !patched('no notice')) yield* call('notice')
      yield* call('pay')
      if (mistake === 'returnedGenerator') yield* step('pack', () => (isCorrected ? undefined : skipped()))
      else if (mistake === 'laxToolSchema') yield* approver({ prompt: key })
      else if (mistake === 'missingInput') {
        const options = { input: isCorrected ? key : undefined, retry: { maxMs: 100 } }
        yield* step('label', ({ input }) => input ?? Promise.reject(new Error('no address')), options)
      } else if (mistake === 'latePatch') yield* receive('GO')
      else
        try {
          yield* step('insure', () => Promise.reject(new Declined('too fragile')))
        } catch (error) {
          yield* receive('GO')
          if (!(isCorrected && error instanceof Declined)) throw error
        }
      yield* call('ship')
    },
  })
}
