/**
 * Prepares the cluster's streams, and retries while servers are starting or electing a leader: they then refuse what they accept a
 * moment later.
 */
import type { Clock } from '../../actors/clock.js'
import { toErrorValue } from '../../actors/codec.js'
import { PerdureError, SetupError, UnavailableError } from '../../actors/errors.js'
import type { Limits } from '../../actors/limits.js'
import {
  type ClusterConnection,
  type ClusterLayout,
  type ClusterShape,
  prepareStreams,
} from '../../cluster/index.js'
import { Reconnecting } from '../client/remote/reconnecting.js'

/** @throws as `prepareStreams`; UnavailableError when that fails for `remoteAwayMsMax`. */
export function waitForStreams(
  connection: ClusterConnection,
  name: string | undefined,
  shape: ClusterShape,
  deps: { readonly clock: Clock; readonly limits: Limits },
): Promise<ClusterLayout> {
  return waitForServers(deps, () => prepareStreams(connection, name, shape))
}

/** Repeats requests to the servers in the same way. */
export function waitForServers<Result>(
  { clock, limits }: { readonly clock: Clock; readonly limits: Limits },
  request: () => Promise<Result>,
): Promise<Result> {
  return new Reconnecting(clock, limits).retry(async () => {
    try {
      return await request()
    } catch (error) {
      if (error instanceof PerdureError || error instanceof SetupError) throw error
      throw new UnavailableError(`the servers did not answer in time: ${toErrorValue(error).message}`)
    }
  })
}
