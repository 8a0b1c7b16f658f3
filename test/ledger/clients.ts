/** Clients: they make requests under ids, and note what they are told. */

import { createClient } from '#runtime/addons/web/client.ts'
import { PerdureError } from '#runtime/index.ts'
import type { Input } from './actors/parts.ts'
import { nodesOf } from './actors/programs.ts'
import { type Actor, type Answer, idOf, type Request, type Scene, secretOf } from './scene.ts'

/** Longer than any run, so a caller that still waits at the end was forgotten. */
const timeoutMs = '20d'

export const isAcknowledged = ({ answers }: Request): boolean =>
  answers.some(({ told }) => told === 'acknowledged')
export const isRefused = ({ answers }: Request): boolean => answers.every(({ told }) => told === 'refused')

export function newRequest(scene: Scene, actor: Actor, verb: Request['verb'], prefix = 'e'): Request {
  const request = { actor, verb, name: scene.newId(prefix), answers: [] }
  scene.requests.push(request)
  return request
}

/**
 * Makes a request, or repeats it. It waits for the answer, except for the reply of a running workflow, or if the client `isHasty`.
 * @returns what the client was told so far
 */
export async function make(scene: Scene, request: Request, isHasty = false): Promise<string> {
  const isToFailed = !isHasty && (await scene.stateOf(request.actor))?.status === 'error'
  const isNew = isRefused(request)
  if (isNew) Object.assign(request, { isToFailed, isUndone: false })
  const answer: Answer = { told: 'waiting' }
  request.answers.push(answer)
  const answered = submit(scene, request).then(
    given => Object.assign(answer, given),
    error => {
      answer.told = isRefusal(error, request, isToFailed && isNew) ? 'refused' : 'unknown'
    },
  )
  if (!isHasty && (request.verb !== 'call' || isToFailed)) await scene.host.awaited(answered)
  return answer.told
}

async function submit(scene: Scene, { actor, verb, name: id, isSlow, isFromWeb }: Request): Promise<Answer> {
  const handle = scene.handle(actor)
  const event = { type: 'NOTE', name: id, secret: secretOf(actor), ...(isSlow && { isSlow }) }
  if (isFromWeb) return askFromWeb(scene, actor, event, id)
  if (verb === 'call')
    return { told: 'acknowledged', reply: await handle.call(event, { id, timeoutMs }).catch(asRejection) }
  if (verb === 'ask') return { told: (await handle.ask(event, { id })).handled ? 'acknowledged' : 'refused' }
  if (verb === 'send')
    return { told: 'acknowledged', isIgnored: (await handle.send(event, { id })).handled === false }
  await handle.start(inputOf(actor), { id })
  return { told: 'acknowledged' }
}

/** Writes an event to the outbox. The end of the transaction is all that the client is told. */
export async function transact(
  scene: Scene,
  actor: Actor,
  end: 'COMMIT' | 'ROLLBACK',
): Promise<string | undefined> {
  const { database, definitions } = scene.host
  if (database === undefined) return undefined
  const request = newRequest(scene, actor, 'send')
  const { name } = request
  const client = await database.pool.connect()
  await client.query('BEGIN')
  const handle = database.outbox.in(client).actor(definitions[actor.type], actor.key)
  await handle.send({ type: 'NOTE', name, secret: secretOf(actor) }, { id: name })
  await client.query(end).finally(() => client.release())
  request.outlastsRestore = end === 'COMMIT'
  request.answers.push({ told: request.outlastsRestore ? 'acknowledged' : 'refused' })
  return `a client writes ${name} for ${idOf(actor)} to the outbox: ${end}`
}

/** Publishes an event to the stream of a source. */
export async function publish(scene: Scene, actor: Actor): Promise<string | undefined> {
  const { stream } = scene.host
  if (stream === undefined) return undefined
  const request = newRequest(scene, actor, 'send')
  const { type, key } = actor
  await stream.js.publish(
    `orders.${key}`,
    JSON.stringify({ type, key, name: request.name, secret: secretOf(actor) }),
  )
  request.outlastsRestore = true
  request.answers.push({ told: 'acknowledged' })
  return `a client publishes ${request.name} for ${idOf(actor)} to the stream`
}

async function askFromWeb(
  scene: Scene,
  { type, key }: Actor,
  event: { type: string },
  id: string,
): Promise<Answer> {
  let responses = 0
  const client = createClient({
    url: 'http://ledger.test',
    async fetch(url, init) {
      const response = await scene.host.client.fetch(new globalThis.Request(url, init))
      if (response.ok && responses++ === 0) throw new Error('the response is lost')
      return response
    },
  })
  return { told: (await client.actor(type, key).ask(event, { id })).handled ? 'acknowledged' : 'refused' }
}

function asRejection(error: PerdureError): string {
  if (error.details?.rejected !== true) throw error
  return `rejected: ${(error.cause as Error).message}`
}

function inputOf(actor: Actor): Input {
  const { program } = actor
  const secret = secretOf(actor)
  const hasFile = nodesOf(program).some(({ kind }) => kind === 'file')
  return { program, secret, ...(hasFile && { file: new Blob([secret]) }) }
}

/** A call also fails with `NotHandled` if the workflow took its event and ended without a reply. */
function isRefusal(error: unknown, { verb }: Request, isToFailed: boolean): boolean {
  if (!(error instanceof PerdureError)) throw error
  if (error.code === 'NotHandled') return verb !== 'call' || isToFailed
  return error.code === 'NotFound' || (error.details?.quarantined ?? error.details?.suspended) !== undefined
}

/** More commands than an actor's record remembers, most of them with ids. */
export async function flood(scene: Scene, actor: Actor): Promise<void> {
  const handle = scene.handle(actor)
  const sends = Array.from({ length: 75 }, (_, index) =>
    handle.send({ type: 'NOISE' }, index % 10 === 0 ? {} : { id: scene.newId('noise-') }),
  )
  await scene.host.awaited(Promise.allSettled(sends))
}
