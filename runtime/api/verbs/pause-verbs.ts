/** The verbs `pause` and `resume` on one shard. Each sets the switch of the whole runtime or cluster. */

import { callerOf } from '../../../actors/contract/command-verbs.js'
import type { Api, Input } from '../../../actors/contract/contract.js'
import type { Pause } from '../../../actors/contract/views.js'
import { InvalidEventError } from '../../../actors/errors/errors.js'
import { defined } from '../../../actors/util/defined.js'
import { required } from '../../../actors/util/invariant.js'
import type { PauseSwitch } from '../../core/engine/index.js'
import { admitWait } from '../../core/handle/admission.js'
import type { CommandDeps } from './changing-verbs.js'

export interface PauseDeps extends CommandDeps {
  readonly pause?: PauseSwitch | undefined
}

export function pauseVerbs({ service, pause, shard }: PauseDeps): Pick<Api, 'pause' | 'resume'> {
  const set = (wanted: Pause | undefined) => required(pause, 'a runtime has a pause switch').set(wanted)
  return {
    async pause(request = {}) {
      const timeoutMs = admitWait('pause', 'a timeout', request.timeoutMs ?? service.limits.askTimeoutMs)
      await set(requestedPause(request, service.clock.now()))
      return { running: await shard().host.pause.drain(timeoutMs, service.scan) }
    },
    async resume() {
      const wasPaused = pause?.current !== undefined
      await set(undefined)
      return { wasPaused }
    },
  }
}

/** @throws InvalidEventError */
export function requestedPause(request: Input<'pause'>, since: number): Pause {
  if (request.reason !== undefined && typeof request.reason !== 'string')
    throw new InvalidEventError('pause', 'a string as the reason', typeof request.reason)
  const caller = callerOf(request)
  return { since, ...defined({ reason: caller?.reason, by: caller?.name }) }
}
