/**
 * The verbs that wait after their command, on a transport: `start` and `ask` with `until`, and `call`. They wait as handles do, but on whole
 * views, so they need no definitions. The wait is no part of the command's request: by its end, the actor may have forgotten the id.
 */

import type { Api, Input } from '../../../actors/contract/contract.js'
import type { ActorView, AskReply } from '../../../actors/contract/views.js'
import { TIMEOUT_MS_MAX } from '../../../actors/limits/limits.js'
import { type Address, parentOf, typeOf } from '../../../actors/model/address.js'
import type { ActorSnapshot } from '../../../actors/model/logic.js'
import { defined } from '../../../actors/util/defined.js'
import { assertKnownState, type Bindings } from '../../core/engine/index.js'
import { outlineIn, storedIn } from '../../core/handle/encoded-state.js'
import { Condition, firstSince, replyToCall } from '../../core/handle/first-state.js'
import type { CommittedState } from '../../core/handle/service.js'
import { Deadline } from '../../core/handle/wait.js'
import { actorView } from '../../core/views/views.js'
import type { Reconnecting } from './reconnecting.js'
import { Subscriptions } from './subscriptions.js'
import type { Transport } from './transport.js'

/**
 * @param sending its replies may come before the awaited state
 * @param bindings to refuse an unknown state before the command is sent, where the runtime does not get `until`
 */
export function waitingVerbs(
  sending: Pick<Api, 'start' | 'ask'>,
  deps: { readonly transport: Transport; readonly reconnecting: Reconnecting },
  bindings?: Bindings,
): Pick<Api, 'start' | 'ask' | 'call'> {
  const service = new Subscriptions({ ...deps, waitsOutlastOutages: false, needsWholeViews: true, stateIn })
  const deadlineOf = ({ address, timeoutMs, signal }: Input<'start'>) => {
    const limits = { signal, timeoutMs: timeoutMs && Math.min(timeoutMs, TIMEOUT_MS_MAX) }
    return new Deadline({ address, service }, limits).start()
  }
  const definitionOf = (address: Address) =>
    parentOf(address) === undefined && bindings?.has(typeOf(address))
      ? bindings.current(typeOf(address))
      : undefined
  const awaited = async (request: Input<'start'>, send: () => Promise<AskReply>): Promise<AskReply> => {
    const { address, until } = request
    if (until === undefined) return send()
    const condition = new Condition(address, until, committed => actorView(address, committed))
    const of = definitionOf(address)
    if (of !== undefined) assertKnownState(address, until, of)
    const deadline = deadlineOf(request)
    const reply = await send()
    const applied = appliedIn(reply)
    if (condition.match(applied) !== undefined) return reply
    // Only the reply to a repeated command may be followed by further states of an actor that has ended.
    if (!reply.duplicate && reply.snapshot.status !== 'active') condition.assertReachable(applied, reply.id)
    const what = `the wait for '${until}'`
    return { ...reply, snapshot: await firstSince({ address, service }, applied, condition, deadline, what) }
  }
  return {
    start: request => awaited(request, () => sending.start(request)),
    ask: request => awaited(request, () => sending.ask(request)),
    async call(request) {
      const deadline = deadlineOf(request)
      const sent = await sending.ask({ ...request, isCall: true })
      const reply = await replyToCall(
        { address: request.address, service },
        deps.transport,
        appliedIn(sent),
        deadline,
      )
      const { id, position, durability, duplicate } = sent
      return { id, position, durability, duplicate, seq: sent.snapshot.seq, ...defined({ reply }) }
    },
  }
}

function appliedIn({ id, duplicate, snapshot }: AskReply) {
  return { commandId: id, duplicate, ...stateIn(snapshot) }
}

/** Its snapshot is plain data, without methods. */
function stateIn(view: ActorView): CommittedState {
  const { context, output, error, quarantine } = view
  const snapshot = { context, output, error, ...outlineIn(view) } as ActorSnapshot
  return { snapshot, quarantine, ...storedIn(view) }
}
