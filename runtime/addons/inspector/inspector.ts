/**
 * Shows selected actors of a running runtime to connected viewers. Each viewer first gets the current states, then every change, in order.
 *
 * Invariants
 * 1. Without viewers nothing is read, followed or kept.
 * 2. The engine never waits: changes are sent from memory, after their commit, and each viewer's queue is bounded.
 * 3. Everything that is sent has passed the redactor.
 */
import { WebSocket } from 'ws'
import { toErrorValue } from '#actors/codec/codec.ts'
import type { Address } from '#actors/model/address.ts'
import {
  type ActorInstance,
  type Bindings,
  entriesOf,
  type FollowedStep,
  instanceAfter,
  instanceAt,
} from '#runtime/core/engine/index.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import type { Inspection, InspectSource } from '#runtime/hosts/inspector-options.ts'
import { currentStateMessages, type InspectedStep, leavingMessages, messagesOf } from './messages.ts'
import { isMessage, type Message } from './protocol.ts'
import { Redactor } from './redactor.ts'
import { isSelected, VisibleActors } from './visible-actors.ts'

/** Messages of other programs that are kept for new viewers. */
const RELAYED_MESSAGES_MAX = 200

/** The inspected runtime. */
export interface InspectDeps extends HostDeps {
  readonly source: InspectSource
  readonly bindings: Bindings
}

/** WebSocket close code that asks the viewer to connect again later. */
const TRY_AGAIN = 1013

export class Inspector {
  readonly #inspection: Inspection
  readonly #deps: InspectDeps
  readonly #redactor: Redactor
  readonly #viewers = new Map<WebSocket, Viewer>()
  /** Messages of other programs about their actors, newest last. */
  readonly #relayed: string[] = []
  #visibleActors: VisibleActors | undefined
  #unfollow = () => {}

  constructor(inspection: Inspection, deps: InspectDeps) {
    this.#inspection = inspection
    this.#deps = deps
    this.#redactor = new Redactor(inspection, deps.logger)
  }

  /**
   * Adds a viewer that sees only one root actor, which the options must select. The viewer gets an inspector of its
   * own, so the actor is shown even if this inspector already shows as many actors as it may.
   * @param viewers the number of all viewers of the server, including this one
   */
  joinOne(socket: WebSocket, address: Address, viewers: number): void {
    const refusal = this.#refusalOf(address, viewers)
    if (refusal !== undefined) socket.close(TRY_AGAIN, refusal)
    else new Inspector({ ...this.#inspection, ids: [address], queries: [] }, this.#deps).join(socket)
  }

  /**
   * Returns why a viewer of this actor is refused, or undefined if it may join. The page shows the text, which is sent
   * as the WebSocket's close reason and so must fit into 123 bytes.
   */
  #refusalOf(address: Address, viewers: number): string | undefined {
    const { source, limits, logger } = this.#deps
    if (viewers > limits.inspectViewersMax)
      return `too many viewers: the limit is ${limits.inspectViewersMax}`
    try {
      const instance = source.read(address)
      if (instance !== undefined && isSelected(instance, this.#inspection)) return undefined
    } catch (error) {
      logger.warn({ actor: address, error: toErrorValue(error) }, 'the inspector cannot read an actor')
    }
    return 'This actor is not inspected here. Select it with --inspect or inspect.actors in the process that runs it.'
  }

  /** Adds a viewer: it gets the current states, then all changes, until its socket closes. */
  join(socket: WebSocket): void {
    const { source, limits, logger } = this.#deps
    if (source.mayBeOutdated) {
      socket.close(TRY_AGAIN, 'this member has not renewed its lease, so its states may be outdated')
      return
    }
    if (this.#viewers.size >= limits.inspectViewersMax) {
      socket.close(TRY_AGAIN, `too many viewers: the limit is ${limits.inspectViewersMax}`)
      return
    }
    const viewer = new Viewer(socket, limits.inspectWaitingBytesMax, missed => this.#catchUp(viewer, missed))
    try {
      this.#visibleActors ??= this.#begin()
      for (const message of this.#past(this.#visibleActors)) viewer.show(this.#redactor.text(message))
    } catch (error) {
      logger.warn({ error: toErrorValue(error) }, 'the inspector cannot read the current states')
      socket.close(TRY_AGAIN, 'the runtime cannot be read')
      if (this.#viewers.size === 0) this.#end()
      return
    }
    for (const text of this.#relayed) viewer.show(text)
    this.#viewers.set(socket, viewer)
    socket.on('close', () => {
      this.#viewers.delete(socket)
      if (this.#viewers.size === 0) this.#end()
    })
  }

  /** Begins to follow the runtime's steps, when the first viewer joins. `#end` undoes this after the last has left. */
  #begin(): VisibleActors {
    const { source, limits } = this.#deps
    const stops = [
      source.onEveryStep(step => this.#onStep(step)),
      source.onLeave(hasLeft => this.#onLeave(hasLeft)),
    ]
    this.#unfollow = () => {
      for (const stop of stops) stop()
    }
    return new VisibleActors(this.#inspection, source, limits.inspectActorsMax)
  }

  #end(): void {
    this.#unfollow()
    this.#unfollow = () => {}
    this.#visibleActors = undefined
  }

  #onStep(step: FollowedStep): void {
    const change = this.#visibleActors?.note(step)
    if (change === undefined) return
    // If the step has made an existing actor match a query, viewers do not know that actor yet. They then get the
    // current states of its tree instead of the step.
    const messages =
      'arrived' in change
        ? change.arrived.flatMap(instance => currentStateMessages(instance, this.#redactor, false))
        : messagesOf({ ...step, before: change.before, past: false }, this.#redactor)
    this.#broadcast(messages)
  }

  #onLeave(hasLeft: (address: Address) => boolean): void {
    const at = this.#deps.clock.now()
    this.#broadcast(
      (this.#visibleActors?.leave(hasLeft) ?? []).flatMap(instance =>
        leavingMessages(instance, at, this.#redactor),
      ),
    )
  }

  #broadcast(messages: readonly Message[]): void {
    for (const message of messages) {
      const text = this.#redactor.text(message)
      for (const viewer of this.#viewers.values()) viewer.send(text)
    }
  }

  /** First messages for a viewer: all actors as they were some entries ago, then the changes since. */
  #past(visibleActors: VisibleActors): Message[] {
    const { history } = this.#inspection
    // The option `history` is the number of entries to show for each actor. An actor whose entries are not wanted, or
    // cannot be replayed, begins at its current state.
    const histories = [...visibleActors.all()].map(
      instance => (history === 0 ? undefined : this.#recentSteps(instance)) ?? { from: instance, steps: [] },
    )
    return [
      ...histories.flatMap(({ from }) =>
        from === undefined ? [] : currentStateMessages(from, this.#redactor, true),
      ),
      ...histories
        .flatMap(({ steps }) => steps)
        .sort((a, b) => a.entry.position - b.entry.position)
        .flatMap(step => messagesOf(step, this.#redactor)),
    ]
  }

  /**
   * Replays the last entries of an actor, and returns them as steps with the state that they start from. `from` is
   * undefined if the steps begin with the actor's first entry. The whole result is undefined if the entries are no
   * longer kept, or if this process lacks the code to replay them.
   */
  #recentSteps({
    record,
  }: ActorInstance): { from: ActorInstance | undefined; steps: readonly InspectedStep[] } | undefined {
    const { source, bindings, limits } = this.#deps
    const journal = source.journalOf(record.address)
    if (journal === undefined) return undefined
    const base = Math.max(0, record.seq - this.#inspection.history)
    // The code of this type was edited, and each entry's `generation` names the code that wrote the entry. That code is
    // needed for all entries to be shown, and for the entry `base`, whose state they start from.
    if (bindings.hasEarlierCode(record.address))
      for (const { generation } of entriesOf(journal, record.address, Math.max(0, base - 1), limits))
        if (!bindings.hasCode({ ...record, generation })) return undefined
    const from = base === 0 ? undefined : instanceAt(record.address, base, { journal, bindings, limits })
    if (base > 0 && from?.record.seq !== base) return undefined
    const steps: InspectedStep[] = []
    let instance = from
    for (const entry of entriesOf(journal, record.address, base, limits)) {
      const before = entry.seq === 1 ? undefined : instance
      instance = instanceAfter(instance, entry, { journal, bindings, limits })
      if (instance?.record.seq !== entry.seq) return undefined
      steps.push({ before, entry, instance, past: true })
    }
    return { from, steps }
  }

  #catchUp(viewer: Viewer, missed: number): void {
    for (const instance of this.#visibleActors?.all() ?? [])
      for (const message of currentStateMessages(instance, this.#redactor, false))
        viewer.show(this.#redactor.text({ ...message, perdure: { ...message.perdure, missed } }))
  }

  /** Passes on what another program reports about its actors, as Stately's own relay does. */
  relay(from: WebSocket, text: string): void {
    if (!this.#viewers.has(from) || !isMessage(text)) return
    this.#relayed.push(text)
    if (this.#relayed.length > RELAYED_MESSAGES_MAX) this.#relayed.shift()
    for (const [socket, viewer] of this.#viewers) if (socket !== from) viewer.send(text)
  }
}

/**
 * A connected viewer, with a bounded queue. A viewer that is too slow misses messages; once its queue is empty it gets
 * the current states and the number of messages it has missed. Nobody waits for a viewer.
 */
class Viewer {
  readonly #socket: WebSocket
  readonly #bytesMax: number
  readonly #catchUp: (missed: number) => void
  #missed = 0

  /** @param catchUp sends the current states to a viewer that has missed messages. */
  constructor(socket: WebSocket, bytesMax: number, catchUp: (missed: number) => void) {
    this.#socket = socket
    this.#bytesMax = bytesMax
    this.#catchUp = catchUp
  }

  /** Sends a change. */
  send(text: string): void {
    if (this.#missed > 0 || !this.#push(text)) this.#missed++
  }

  /** Sends a part of the current state. If the queue is full it is dropped, otherwise catching up might never end. */
  show(text: string): void {
    this.#push(text)
  }

  #push(text: string): boolean {
    const socket = this.#socket
    if (socket.readyState !== WebSocket.OPEN || socket.bufferedAmount >= this.#bytesMax) return false
    socket.send(text, () => this.#onSent())
    return true
  }

  #onSent(): void {
    if (this.#missed === 0 || this.#socket.bufferedAmount > 0) return
    const missed = this.#missed
    this.#missed = 0
    this.#catchUp(missed)
  }
}
