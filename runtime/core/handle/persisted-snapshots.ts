/** Moves a machine's state in from XState, and out to it. */

import type { Snapshot } from 'xstate'
import { InvalidEventError, NotStartedError } from '#actors/errors/errors.ts'
import type { StartCommand } from '#actors/model/command.ts'
import { WorkInProgressError } from '#actors/model/revision.ts'
import { asStartInput } from '#actors/model/start-snapshot.ts'
import { toPersistedSnapshot, toStartSnapshot } from '#machines/index.ts'
import { startCommand } from './admission.ts'
import { outlineOf, type Recipient } from './service.ts'

export function snapshotStartCommand(
  to: Recipient,
  options: { readonly id?: string; readonly snapshot?: unknown },
): StartCommand | Promise<StartCommand> {
  assertMachine(to)
  return startCommand(to, asStartInput(toStartSnapshot(to.address, options.snapshot)), options)
}

export async function persistedSnapshotOf(of: Recipient): Promise<Snapshot<unknown>> {
  assertMachine(of)
  const { address, service } = of
  const committed = await service.getState(address)
  if (committed === undefined) throw new NotStartedError(address)
  const { pending = [], children = [] } = committed.waiting?.() ?? {}
  const running = new Set([...pending.map(({ id }) => id), ...children])
  if (running.size > 0)
    throw new WorkInProgressError(
      address,
      [...running],
      names => `a snapshot cannot hold ${names}, still running: take it when that has ended`,
    )
  return toPersistedSnapshot(address, committed.state, outlineOf(committed).status)
}

function assertMachine({ address, behavior }: Recipient): void {
  if (behavior.kind !== 'machine')
    throw new InvalidEventError(address, 'a machine for a snapshot of XState', 'another kind of actor')
}
