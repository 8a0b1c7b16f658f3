/** How programs of 1.6 name its other new options. This file only has to compile. */
import { createRuntime, type Grant, type UpgradeNote } from 'perdure'
import { chatMessages, chatResponse, type MessageMode } from 'perdure/agents'
import { createTestRuntime } from 'perdure/testing'
import { invoice, subscription, subscriptionV1, support } from './actors.js'

export const grant: Grant = { caller: 'ann', events: ['BID'], fields: { bidder: 'ann' }, argument: 'ann' }

export async function serveChat(path: string, request: Request, mode: MessageMode): Promise<Response> {
  const runtime = await createRuntime({ actors: [support], path, limits: { keptInputBytesMax: 0 } })
  const chat = runtime.actor(support, 'c')
  const privacy = { sendReasoning: false, privateTools: ['refund'] }
  await chatMessages(chat, privacy)
  return chatResponse(chat, request, { mode, ...privacy })
}

export async function rehearse(): Promise<readonly UpgradeNote[] | undefined> {
  await using runtime = await createTestRuntime({ actors: [subscriptionV1, invoice] })
  for await (const { event } of runtime.actor(invoice, 'i-1').events({ until: 'done' }))
    console.log(event.type)
  await runtime.deploy({ actors: [subscription, invoice], activities: {}, acceptBrokenRuns: true })
  await runtime.count(subscription, { complete: true })
  return (await runtime.actor(subscription, 'ann').upgrade()).notes
}
