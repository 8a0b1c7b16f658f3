/** What an operator does, and the notes that the judge needs of it. Each function resolves with what the operator was told. */
import { type DeadLetter, PerdureError } from '#runtime/index.ts'
import type { Code } from './actors/parts.ts'
import { isPartOf } from './actors/programs.ts'
import { isAcknowledged } from './clients.ts'
import type { DirectoryHost } from './hosts.ts'
import { listed, noteRemains, noteRemainsIn } from './promises.ts'
import { type Actor, idOf, type Scene } from './scene.ts'
import { drainStream, eraseFromStream } from './stream.ts'

/** Resolves with `done`, or with the code of the refusal. */
export async function outcomeOf(scene: Scene, request: Promise<unknown>): Promise<string> {
  try {
    await scene.host.awaited(request)
    return 'done'
  } catch (error) {
    if (error instanceof PerdureError) return error.code
    throw error
  }
}

async function batch(
  scene: Scene,
  query: object,
  order: object,
): Promise<{ applied: number; failed: number }> {
  const route = `/actors/perdure:batch/${scene.newId('batch-')}/start?until=done`
  type Reply = { snapshot: { context: { applied: number; failed: number } } }
  return (await scene.host.awaited(scene.http<Reply>(route, { input: { query, order } }))).snapshot.context
}

/** An event also becomes a dead letter of its group if consumers lose it in crashes. */
export async function deadLettersOf({ host, outside }: Scene): Promise<DeadLetter[]> {
  const letters = await listed(host.client.deadLetters.list())
  for (const { address, command } of letters)
    if (address.startsWith('perdure:group/'))
      for (const [, name] of JSON.stringify(command).matchAll(/"name":"(.*?)"/g)) outside.deadMails.add(name!)
  return letters
}

/** "Retry all" of the console, on every problem of a kind. */
export async function retryAll(scene: Scene, kind: 'failed' | 'retrying' | 'suspended' | 'deadLetter') {
  const { problems } = await scene.http<{ problems: { id: string; kind: string; type: string }[] }>(
    '/problems',
  )
  if (kind === 'deadLetter') await deadLettersOf(scene)
  const sum = { applied: 0, failed: 0 }
  for (const { id, type } of problems.filter(problem => problem.kind === kind)) {
    const { applied, failed } = await batch(scene, { type, problem: id }, { retry: true })
    sum.applied += applied
    sum.failed += failed
  }
  if (sum.applied > 0) for (const request of scene.requests) request.isToFailed = false
  return sum
}

/** "Retry" of a selected row in the console, pressed again after a lost response. */
export async function retrySelected(scene: Scene, actor: Actor): Promise<string> {
  const resume = (await scene.stateOf(actor))?.status === 'error'
  const url = `http://localhost/actors/${actor.type}/${actor.key}/retry?resume=${resume}&commandId=${scene.newId('r')}`
  const init = { method: 'POST', headers: { 'content-type': 'application/json' } }
  const press = async () => (await scene.host.awaited(scene.host.client.fetch(new Request(url, init)))).status
  const statuses = [await press(), await press()]
  if (resume && statuses.includes(200)) for (const request of scene.requests) request.isToFailed = false
  return statuses.join(', ')
}

/** The Retry of a handle, whatever the actor's trouble is. */
export async function retry(scene: Scene, actor: Actor): Promise<string> {
  const outcome = await outcomeOf(scene, scene.handle(actor).retry())
  if (outcome === 'done') for (const request of scene.requests) request.isToFailed = false
  return outcome
}

/** Sends an event in a batch to an actor that has changed since a dialog has shown it. Returns who was skipped. */
async function sendOnStaleView(scene: Scene, actor: Actor, name: string): Promise<string[]> {
  const route = `/actors/perdure:batch/stale-${name}`
  const input = {
    query: { type: actor.type },
    order: { send: { type: 'NOTE', name } },
    seen: [[idOf(actor), '0@0']],
  }
  type Reply = { snapshot: { context: { skipped: number } } }
  const { snapshot } = await scene.host.awaited(scene.http<Reply>(`${route}/start?until=done`, { input }))
  type History = { entries: { command: { outcome?: { output?: { skippedActors?: string[] } } } }[] }
  const { entries } = await scene.http<History>(`${route}/history`)
  const named = new Set(entries.flatMap(({ command }) => command.outcome?.output?.skippedActors ?? []))
  if (named.size !== snapshot.context.skipped)
    scene.findings.push(`promise 1: a batch has skipped ${idOf(actor)} without naming it`)
  return [...named]
}

/**
 * A first batch skips one actor, and a second sends the same event to all, so that actor must not get it twice.
 * A batch does not name the actors that have got the event.
 */
export async function sendToAll(scene: Scene, changed: Actor): Promise<string> {
  const { type } = changed
  const name = scene.newId('e')
  for (const actor of scene.actors.filter(actor => actor.type === type))
    scene.requests.push({ actor, verb: 'batch', name, answers: [{ told: 'unknown' }] })
  const skipped = await sendOnStaleView(scene, changed, name)
  const { applied } = await batch(scene, { type }, { send: { type: 'NOTE', name } })
  return `${name}, ${skipped.length} skipped at first, then ${applied} applied`
}

export async function cancelAll(scene: Scene, { type }: Actor): Promise<string> {
  return `${(await batch(scene, { type }, { cancel: 'by the plan' })).applied} applied`
}

export async function upgradeAll(scene: Scene, { type }: Actor): Promise<string> {
  return `${(await batch(scene, { type, version: '1' }, { upgrade: true })).applied} applied`
}

/** It asks for everything after that entry to happen again, and undoes the events that the actor took after it. */
export async function reset(scene: Scene, actor: Actor, toSeq: number): Promise<string> {
  const handle = scene.handle(actor)
  const then = (await scene.stateOf(actor, toSeq))!
  const { receipts, booked } = then.context
  const outcome = await outcomeOf(
    scene,
    handle.reset({ toSeq, reason: 'by the plan', rerun: true, acceptInferred: true }),
  )
  if (outcome === 'NotHandled') return outcome
  const isAfter = (step: string) =>
    isPartOf(step, actor.key) ? !(step in receipts) : requested.some(({ name }) => name === step)
  const requested = scene.requests.filter(one => one.actor === actor && !booked.includes(one.name))
  scene.reruns.push(isAfter)
  scene.skippedCleanups.push(isAfter)
  for (const request of requested) {
    request.isUndone ||= !request.isToFailed && request.verb !== 'start'
    request.isToFailed = false
  }
  return outcome
}

export function quarantine(scene: Scene, actor: Actor): Promise<string> {
  scene.quarantined.add(actor)
  return outcomeOf(scene, scene.handle(actor).quarantine('by the plan'))
}

export function terminate(scene: Scene, actor: Actor): Promise<string> {
  scene.skippedCleanups.push(step => isPartOf(step, actor.key))
  return outcomeOf(scene, scene.handle(actor).terminate('by the plan'))
}

export async function erase(scene: Scene, ...actors: Actor[]): Promise<string> {
  for (const actor of actors) {
    await eraseFromStream(scene, actor)
    // A request that is still on its way would bring the secret back.
    if (scene.requests.some(one => one.actor === actor))
      await outcomeOf(scene, scene.handle(actor).ask({ type: 'NOISE' }))
    scene.skippedCleanups.push(step => isPartOf(step, actor.key))
  }
  // The erasures that follow must also remove the bytes that this one leaves in the file.
  const [first, ...others] = actors
  const isInTurn = others.length > 0 && scene.host.kind !== 'cluster'
  if (isInTurn)
    await scene.host.awaited(scene.host.retried(() => scene.handle(first!).erase({ compact: false })))
  await scene.host.awaited(
    Promise.all(
      (isInTurn ? others : actors).map(actor => scene.host.retried(() => scene.handle(actor).erase())),
    ),
  )
  for (const actor of actors) scene.erased.add(actor)
  await noteRemains(scene)
  return 'done'
}

export async function backUp(scene: Scene): Promise<string> {
  const { host, outside, requests } = scene
  const path = host.newPath()
  const acknowledged = requests.filter(isAcknowledged)
  scene.backup = { path, code: host.code, calls: outside.calls.length, acknowledged }
  await host.awaited(host.client.backup(path))
  noteRemainsIn(path, scene)
  return 'done'
}

/** It gives up what happened after the backup. Calls that had begun before it keep their keys. */
export async function restore(scene: Scene, backup: NonNullable<Scene['backup']>): Promise<string> {
  const { outside, requests } = scene
  const earlier = outside.calls.slice(0, backup.calls)
  const later = outside.calls.slice(backup.calls)
  const code: Code = { ...scene.host.code, version: scene.version, changes: {} }
  await scene.withoutConsumers(async () => {
    await (scene.host as DirectoryHost).restore(backup.path, code, scene.erased.size > 0)
    scene.restoredAtMails.push(outside.mails.length)
  })
  await drainStream(scene)
  const isLater = (step: string) => !earlier.some(call => call.step === step)
  scene.reruns.push(isLater)
  scene.skippedCleanups.push(step => isLater(step) && later.some(call => call.step === step))
  for (const request of requests)
    request.isUndone ||= !request.outlastsRestore && !backup.acknowledged.includes(request)
  return 'done'
}
