/**
 * The process of one member, which the demo kills: the order pipeline in real time, as a member of a cluster or, for
 * comparison, embedded. Every doubtful order is reviewed, with the same answer in every run.
 *
 * Argument: `MemberProgram` as JSON.
 */
import { join } from 'node:path'
import { createRuntime } from 'perdure'
import { afterSale, order, riskProfile } from '../definitions.ts'
import { openExternalServices } from '../external-services.ts'
import { reviewAnswer, reviewAnswerId } from '../reviewer.ts'
import { type MemberProgram, READY } from './member-fleet.ts'

const minuteMs = 60_000

const { directory, gatewayPort, answerMsMax, cluster } = JSON.parse(process.argv[2] ?? '{}') as MemberProgram
const external = openExternalServices({ directory, gatewayPort, answerMsMax, onCircuit: () => {}, review })
const runtime = await createRuntime({
  actors: [order, afterSale, riskProfile],
  services: external.services,
  path: join(directory, 'journal'),
  // The demo may run in a production image, and each run has a new cluster.
  ...(cluster && { cluster: { ...cluster, create: true } }),
}).catch(async (error: Error) => {
  // The parent process reports the error to the user; it is also written to the log.
  await new Promise(resolve => process.send?.(error.message, resolve))
  throw error
})
// The parent process has ended.
process.on('disconnect', () => process.exit())
// Any message from the parent process asks for an orderly stop.
process.on('message', () => {
  void runtime.stop().then(() => process.exit())
})
process.send?.(READY)

/** Reviews that the demo's reviewer would not answer are approved, since their deadline is a day away in real time. */
async function review(orderId: string): Promise<void> {
  const actor = runtime.actor(order, orderId)
  const askedAt = (await actor.getSnapshot())?.context.review?.askedAt
  if (askedAt === undefined) return
  const answer = reviewAnswer(orderId, askedAt) ?? { type: 'APPROVE', at: askedAt + minuteMs, by: 'bob' }
  await actor.send(answer, { id: reviewAnswerId(orderId) })
}
