/**
 * Starts batches, and applies their orders. A batch is an actor of a built-in type whose activities are clients of the runtime.
 */
import { type Address, addressOf, idOf } from '../../actors/address.js'
import { toErrorValue } from '../../actors/codec.js'
import type { Api } from '../../actors/contract.js'
import { defined } from '../../actors/defined.js'
import { behaviour, type Definition } from '../../actors/definition.js'
import { InvalidEventError, PerdureError } from '../../actors/errors.js'
import {
  type ApplyReply,
  BATCH_TYPE,
  type BatchActor,
  type BatchOrder,
  type BatchQuery,
  type BatchReach,
} from '../../machines/index.js'
import type { Bindings } from '../engine/step/bindings.js'
import { LocalActorHandle } from './actor-handle.js'
import { admitEvent, admitInput, admitReason } from './admission.js'
import { batchBehaviour } from './built-in-behaviours.js'
import { messageCommand, type Recipient, terminateCommand } from './sending.js'
import type { ActorService } from './service.js'
import type { ActorHandle, BatchHandle } from './types.js'

/** A fixed command id, so that restarting a batch with a different query or order is refused. */
export const BATCH_START_ID = 'batch'

/** @throws InvalidEventError for an invalid query or order; IdConflictError for another batch of that id */
export async function batchOf(
  service: ActorService,
  id: string,
  of: Definition,
  query: Omit<BatchQuery, 'type'>,
  order: BatchOrder,
): Promise<BatchHandle> {
  const address = addressOf(BATCH_TYPE, id)
  const handle: ActorHandle<BatchActor['machine'], BatchActor['selectors']> = new LocalActorHandle(
    address,
    batchBehaviour(),
    service,
  )
  // Before undefined fields are dropped: `{ customer: undefined }` must not match every actor.
  await admitInput(
    address,
    { query: query && { ...query, type: of.type }, order },
    batchBehaviour(),
    service.limits,
  )
  const given = defined(query)
  const input = { query: { ...given, type: of.type }, order: await admitOrder(address, of, order, service) }
  await handle.start(input, { id: BATCH_START_ID })
  return handle
}

async function admitOrder(
  batch: Address,
  { [behaviour]: of }: Definition,
  order: BatchOrder,
  { limits }: ActorService,
): Promise<BatchOrder> {
  if ('send' in order) return { send: await admitEvent(batch, order.send, of, limits) }
  if ('terminate' in order) return { terminate: admitReason(batch, order.terminate, limits) }
  if ('retry' in order || of.migration.isDefined) return order
  throw new InvalidEventError(batch, `a 'migrate' in the definition of ${of.type}@${of.version}`, 'none')
}

/** The client through which the activities of built-in actors reach other actors. */
export interface OwnClient {
  readonly service: ActorService
  readonly bindings: Bindings
  readonly api: Pick<Api, 'retry'>
}

/** Implements the activities of batches with the runtime's own client. */
export function batchReach({ service, bindings, api }: OwnClient): BatchReach {
  return {
    async find({ query: { idleMs, ...query }, now, after, limit }) {
      // Throws for an unknown type, which would otherwise look like a successful empty batch.
      bindings.current(query.type)
      const found = await service.list({
        ...query,
        status: query.status ?? 'active',
        roots: true,
        idleSince: idleMs === undefined ? undefined : now - idleMs,
        after,
        limit,
      })
      return found.map(({ address }) => address)
    },
    async apply({ batch, actors, order }, { isLast, signal }) {
      const failures = await Promise.all(
        actors.map(async address => {
          const to = { address, behaviour: bindings.current(idOf(address).type), service }
          try {
            if ('retry' in order) return void (await api.retry({ address }))
            return await failureOf(to, order, `${BATCH_TYPE}/${batch}`)
          } catch (error) {
            if (signal.aborted || (!isLast && isTransient(error))) return { again: error }
            return toErrorValue(error).message
          }
        }),
      )
      return replyOf(failures)
    },
  }
}

/**
 * Sends the order. Returns the reason for a failure, or undefined.
 * @param id stable across attempts, so that the order is applied once
 */
async function failureOf(
  to: Recipient,
  order: Exclude<BatchOrder, { retry: true }>,
  id: string,
): Promise<string | undefined> {
  if ('upgrade' in order)
    return void (await to.service.revisions.upgrade({
      address: to.address,
      version: to.behaviour.version,
      id,
    }))
  const command =
    'send' in order
      ? await messageCommand(to, order.send, { id })
      : terminateCommand(to, order.terminate, { id })
  const { handled } = await to.service.submit(command)
  if (handled || !('send' in order)) return undefined
  return `${to.address}: its state has no transition for ${order.send.type}`
}

/** Quarantine is not transient: it lasts until an operator releases the actor. */
function isTransient(error: unknown): boolean {
  return error instanceof PerdureError && error.retryable && error.details?.quarantined === undefined
}

/** @throws the first transient error, so that the page is retried */
function replyOf(failures: readonly (string | undefined | { readonly again: unknown })[]): ApplyReply {
  for (const one of failures) if (typeof one === 'object') throw one.again
  const failed = failures.filter(one => typeof one === 'string')
  const failure = failed.at(-1)
  return {
    applied: failures.length - failed.length,
    failed: failed.length,
    ...defined({ failure }),
  }
}
