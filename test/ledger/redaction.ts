/**
 * A redacted field reaches a worker with its real value, also after a crash. It reaches no viewer, not even through a
 * client that has no `redact` of its own. Neither a sender of events nor a stranger can end its actor.
 */
import { until } from '#test/support/until.ts'
import { BIDDER_HEADER } from './actors/auction.ts'
import type { Scene } from './scene.ts'

interface Task {
  readonly token: string
  readonly actor: string
  readonly input: { readonly card: string }
}

export async function chargeCard(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('charge')
  const card = `the number of ${key}`
  const http = <Body>(route: string, body?: object) => host.awaited(scene.http<Body>(route, body))
  const route = `/actors/charge/${key}`
  const shown = [await http(`${route}/start`, { input: { card } })]
  const forged = await http(`${route}/send`, { type: '$terminate', reason: 'an event' }).catch(error => error)
  if (Object(forged).code !== 'InvalidEvent') findings.push(`${key} has not refused '$terminate' as an event`)
  const asStranger = { method: 'POST', headers: { [BIDDER_HEADER]: '' } }
  const { status } = await host.awaited(
    host.client.fetch(new Request(`http://localhost${route}/erase`, asStranger)),
  )
  if (status !== 401) findings.push(`a stranger who erases ${key} gets the status ${status}`)
  await meanwhile()
  const task = await host.awaited(work(scene))
  const output = await host.awaited(host.client.actor(host.definitions.charge, key).output())
  if (Object(output).card !== card) findings.push(`promise 1: ${key} has charged ${JSON.stringify(output)}`)
  for (const view of ['', '/history', '/timeline', '/why']) shown.push(await http(route + view))
  if (JSON.stringify(shown).includes(card)) findings.push(`a viewer can read the redacted card of ${key}`)
  return `a worker charges the redacted card of ${task.actor}`
}

/** Does one task. The move of a shard may lose a poll with its task, or a report, so it takes a lease and repeats both. */
function work(scene: Scene): Promise<Task> {
  type Reply = { results: { error?: { message: string; retryable?: boolean } }[] }
  const poll = { timeoutMs: 1_000, leaseMs: 30_000 }
  let task: Task | undefined
  return until(async () => {
    task ??= (await scene.http<{ tasks: Task[] }>('/queues/cards/poll', poll)).tasks[0]
    if (task === undefined) throw new Error('no worker gets the attempt')
    const reports = [{ token: task.token, type: 'done', output: task.input }]
    const { error } = (await scene.http<Reply>('/activities/report', { reports })).results[0]!
    if (error?.retryable) throw new Error(error.message)
    // Any other refusal may mean that the first report has arrived. The caller checks the output.
    return task
  })
}
