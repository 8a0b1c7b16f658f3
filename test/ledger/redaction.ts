/** A redacted field reaches a worker with its real value, also after a crash, and no viewer. */
import type { Scene } from './scene.js'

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
  await meanwhile()
  let task: Task | undefined
  for (let polls = 0; task === undefined && polls < 60; polls++)
    [task] = (await http<{ tasks: Task[] }>('/queues/cards/poll', { timeoutMs: 1_000 })).tasks
  if (task === undefined) throw new Error(`no worker gets the attempt of ${key}`)
  await http('/activities/report', { reports: [{ token: task.token, type: 'done', output: task.input }] })
  const output = await host.awaited(host.client.actor(host.definitions.charge, key).output())
  if (Object(output).card !== card) findings.push(`promise 1: ${key} has charged ${JSON.stringify(output)}`)
  for (const view of ['', '/history', '/timeline', '/why']) shown.push(await http(route + view))
  if (JSON.stringify(shown).includes(card)) findings.push(`a viewer can read the redacted card of ${key}`)
  return `a worker charges the redacted card of ${task.actor}`
}
