/** Emulates the verb `waitingRun` with older verbs, for owners that run an earlier release. */

import type { Api } from '#actors/contract/contract.js'
import { hasFailedTimer, type WaitingRun } from '#actors/contract/views.js'
import { type Address, parentOf } from '#actors/model/address.js'
import { sampleEvenly, stateIfReplayable } from './waiting-run.js'

export type EarlierOwner = Pick<Api, 'get' | 'restorePoint' | 'history' | 'timeline'>

/**
 * Reads what a new process needs to test whether its code can continue an active actor, from an owner that lacks the
 * verb `waitingRun`. `get` leaves out long recorded steps, and `restorePoint` serves only roots. So a child with a long
 * history has no state here.
 */
export async function readOfEarlierRelease(
  owner: EarlierOwner,
  address: Address,
): Promise<WaitingRun | undefined> {
  const view = await owner.get({ address })
  if (view?.status !== 'active' || view.state === undefined) return undefined
  const isRoot = parentOf(address) === undefined
  const { state } = isRoot && !stateIfReplayable(view.state) ? await owner.restorePoint({ address }) : view
  const srcs = isRoot ? [] : await namesOfChild(owner, address)
  if (srcs === undefined) return undefined
  const children = sampleEvenly(view.children ?? [])
  return { version: view.version, srcs, state: stateIfReplayable(state), children }
}

async function namesOfChild(owner: EarlierOwner, address: Address): Promise<readonly string[] | undefined> {
  const command = (await owner.history({ address, limit: 1 }))[0]?.command
  return command?.kind === 'operator' && command.order.type === 'spawn' ? command.order.srcs : undefined
}

/**
 * Whether a run is broken at an owner of an earlier release: a step has failed already, or the owner's timeline reports
 * that its code does not reproduce the history.
 */
export async function isBrokenAtEarlierRelease(owner: EarlierOwner, address: Address): Promise<boolean> {
  const view = await owner.get({ address })
  if (view === undefined) return false
  // A failed step on a result leaves its task `parked`.
  if (hasFailedTimer(view) || view.pending?.some(({ state }) => state === 'parked')) return true
  // Releases before format 5 have no timeline.
  const timeline = await owner.timeline({ address, limit: 1 }).catch(() => undefined)
  return timeline?.incomplete?.includes('has another result with the present code') === true
}
