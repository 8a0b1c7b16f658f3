/**
 * A doubtful order goes to a language model. Unless that answers clearly within two minutes, a person is asked. The AI
 * SDK is slow to load, so main.ts loads this module only if a model is configured. It exports all definitions, for
 * `perdure verify DIR --actors`.
 */
import { createOpenAICompatible } from '@ai-sdk/openai-compatible'
import { type LanguageModel, Output } from 'ai'
import {
  type ActivityArguments,
  activity,
  defineWorkflow,
  type Runtime,
  type Services,
  sends,
  sleep,
} from 'perdure'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'
import { isRule } from '../actors/fraud/rules.ts'
import type { Reason } from '../actors/fraud/scoring.ts'
import type { OrderServices, ReviewRequest } from '../actors/order/activities.ts'
import { order } from './definitions.ts'
import { Connections } from './providers/connections.ts'
import type { Settings } from './settings.ts'

export { afterSale, feed, historyImport, order, riskProfile, signalProfile } from './definitions.ts'

declare module 'perdure' {
  interface Services {
    reviewers?: { readonly model: LanguageModel; readonly askPerson: OrderServices['askReviewer'] }
  }
}

const reviewer = defineAgent({
  type: 'reviewer',
  version: '1',
  // A placeholder. The real model depends on the settings, so `prepareCall` takes it from the services.
  model: 'set/by-prepareCall',
  prepareCall: ({ services, ...call }) => ({ ...call, model: services.reviewers!.model }),
  instructions:
    'A fraud model doubts an order. You get its amount, the probability of fraud, and the signals that raised it. ' +
    'Approve or refuse it only if you are sure; otherwise a person decides. Answer in JSON.',
  output: Output.object({
    schema: z.object({ decision: z.enum(['approve', 'refuse', 'unsure']), reason: z.string() }),
  }),
  maxRetries: 2,
  modelCallConcurrency: 8,
})

const askPerson = activity(
  ({ input, signal, services }: ActivityArguments<ReviewRequest>) =>
    services.reviewers!.askPerson(input, signal),
  { overallMs: '1m', inDoubt: 'ignore' },
)

/** Reviews, by order id. The order is among the open reviews meanwhile, and takes the first answer that it gets. */
export const review = defineWorkflow({
  type: 'review',
  version: '1',
  actors: { reviewer, askPerson, tellOrder: sends(order) },
  *run({ reviewer, askPerson, tellOrder, race }, request: ReviewRequest) {
    // The model gets no text that a customer has written, not even an id.
    const { amount, probability } = request
    const reasons = request.reasons.map(({ category: _, ...reason }: Reason) => reason)
    const prompt = JSON.stringify({ amount, probability, reasons })
    const key = request.orderId
    try {
      const outcome = yield* race({ answer: reviewer({ prompt }), late: sleep('2m') })
      const answer = outcome.first === 'answer' ? outcome.value.output : undefined
      if (answer?.decision === 'approve') yield* tellOrder({ key, event: { type: 'APPROVE', by: 'agent' } })
      if (answer?.decision === 'refuse')
        yield* tellOrder({
          key,
          event: { type: 'REFUSE', by: 'agent', reason: answer.reason || 'not given' },
        })
      if (answer && answer.decision !== 'unsure') return answer
    } catch {
      // The model is down, or talks nonsense.
    }
    try {
      return yield* askPerson(request)
    } catch (error) {
      return { notMailed: String(error) }
    }
  },
})

/** Services whose request for a review starts that workflow. */
export function withAgent(
  providers: Services,
  { LLM_URL = '', LLM_MODEL = '', LLM_TOKEN }: Settings,
  runtime: () => Promise<Runtime>,
): Services {
  const connections = new Connections()
  const provider = createOpenAICompatible({
    name: 'review',
    baseURL: LLM_URL,
    apiKey: LLM_TOKEN,
    supportsStructuredOutputs: true,
    fetch: (url, init) => connections.use(dispatcher => fetch(url, { ...init, dispatcher } as RequestInit)),
  })
  return {
    ...providers,
    reviewers: { model: provider(LLM_MODEL), askPerson: providers.askReviewer },
    async askReviewer(request, signal) {
      // If one of the shop's rules is among the reasons, such as a large amount or a block, only a person may answer.
      if (request.reasons.some(isRule)) return await providers.askReviewer(request, signal)
      await (await runtime()).actor(review, request.orderId).start(request)
      return { messageId: request.key }
    },
  }
}
