/**
 * Clients that publish their commands to a stream, which stores each message id once. A client that waits for a reply
 * and gets none publishes again under a new message id. A client that wants no reply need not retry.
 */

import { InvalidEventError } from '#actors/errors/errors.ts'
import type { Command } from '#actors/model/command.ts'
import type { CommandOutcome as Reply } from '#actors/ports/inbox.ts'
import { type ClientCommand, commandsFor } from '../client-commands.ts'
import { AGAIN, type ClientReply, REFUSALS, type Submission } from '../clients.ts'
import type { Random } from '../random.ts'
import type { Scheduler } from '../scheduler.ts'
import type { ClusterPlan } from './cluster-plan.ts'
import type { SharedStreams } from './shared-streams.ts'

export interface StreamClientsDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly streams: SharedStreams
  answered(given: Submission, answer: ClientReply): void
  trace(what: string): void
  fail(what: string): void
}

/** A command that fails validation and must never be stepped. */
export interface Broken {
  readonly command: Command
  readonly wantsNoReply: boolean
  /** Whether a shard answered it with the validation error, wanted or not. */
  refused: boolean
}

export class StreamClients {
  readonly given: Submission[]
  readonly broken: Broken[]
  /** The orders that want no reply, and that a shard has answered with a refusal. */
  readonly refusedUnheard = new Set<Submission>()
  readonly #deps: StreamClientsDeps
  #tries = 0
  /** For each order, the number of published copies that are not yet answered. */
  readonly #copies = new Map<Submission, number>()

  constructor(deps: StreamClientsDeps, plan: ClusterPlan) {
    const { random, scheduler } = deps
    this.#deps = deps
    this.given = commandsFor(random, plan.orders, plan.poisonous).map(order => ({
      order,
      address: `${order.intent.to}/${order.key}`,
      answers: [],
      abandoned: false,
      conflicts: 0,
      wantsNoReply: !order.id.startsWith('open') && random.chance(plan.unheard),
    }))
    for (const [at, one] of this.given.entries()) {
      const delayMs = at < 3 ? random.between(0, 100) : random.between(0, plan.busyMs)
      scheduler.schedule(delayMs, () => this.#give(one))
    }
    this.broken = Array.from({ length: Math.round(plan.broken * plan.orders) }, (_, n) => ({
      command: {
        kind: 'message',
        commandId: `broken-${n}`,
        target: random.pick(['counter/x', 'account/a']),
        event: { type: 'ADD', id: `broken-${n}`, amount: 1 },
      },
      wantsNoReply: random.chance(0.5),
      refused: false,
    }))
    for (const one of this.broken)
      scheduler.schedule(random.between(0, plan.busyMs), () => this.#giveBroken(one))
  }

  /** Orders that want a reply and are not yet answered, refused or abandoned. */
  get open(): readonly Submission[] {
    return this.given.filter(
      ({ wantsNoReply, answers, refused, abandoned }) =>
        wantsNoReply !== true && answers.length === 0 && refused === undefined && !abandoned,
    )
  }

  #give(one: Submission): void {
    const { scheduler, random, streams, trace } = this.#deps
    const { id } = one.order
    trace(
      `client: ${id} to ${one.address} ${JSON.stringify(one.order.intent)}${one.wantsNoReply ? ', unheard' : ''}`,
    )
    const command = commandOf(one.order, one.address)
    if (one.wantsNoReply) {
      const unwanted = (reply: Reply) => {
        if (!reply.ok && REFUSALS.has(reply.error.code)) this.refusedUnheard.add(one)
      }
      streams.publish(id, { command, unwanted })
      // A client that lost the stream's acknowledgement publishes again.
      if (random.chance(0.1))
        scheduler.schedule(random.between(0, 2_000), () => streams.publish(id, { command, unwanted }))
      return
    }
    // A refusal of an earlier copy says nothing about this one: the actor may exist by now.
    if (one.refused === 'NotFound') delete one.refused
    const sentStep = scheduler.steps
    const stopWaiting = scheduler.schedule(random.between(500, 8_000), () => {
      // A poison command to an actor that does not exist yet is not remembered, so each retry would crash again.
      one.abandoned = random.chance(id === 'poison' ? 0.5 : 0.05)
      if (!one.abandoned) this.#give(one)
    })
    this.#copies.set(one, this.#unheard(one) + 1)
    const reply = (answer: Reply) => {
      stopWaiting()
      this.#copies.set(one, this.#unheard(one) - 1)
      // A stream orders the commands of all clients, so they count as one process.
      this.#onReply(one, answer, { sentStep, process: this })
    }
    streams.publish(`${id}#${++this.#tries}`, { command, reply })
  }

  #unheard(one: Submission): number {
    return this.#copies.get(one) ?? 0
  }

  #giveBroken(one: Broken): void {
    const { target, commandId } = one.command
    const refusal = new InvalidEventError(target, 'an event as its schema says', 'another')
    const reply = (answer: Reply) => {
      if (answer.ok || answer.error !== refusal) {
        if (answer.ok || !AGAIN.has(answer.error.code))
          this.#deps.fail(`${commandId} was refused at the door, and answered ${JSON.stringify(answer)}`)
      } else one.refused = true
    }
    this.#deps.streams.publish(commandId, {
      command: one.command,
      refusal,
      ...(one.wantsNoReply ? { unwanted: reply } : { reply }),
    })
  }

  #onReply(one: Submission, reply: Reply, asked: Pick<ClientReply, 'sentStep' | 'process'>): void {
    const { scheduler, random, trace, fail } = this.#deps
    const { id } = one.order
    if (reply.ok) {
      if (!('applied' in reply)) return fail(`${id} was answered as if it were about a letter`)
      const { position, duplicate, created, seq, snapshot } = reply.applied
      const { value, context, status } = snapshot
      trace(`client: ${id} at ${position}${duplicate ? ' again' : ''}`)
      const answer = {
        ...asked,
        step: scheduler.steps,
        position,
        duplicate,
        ...('start' in one.order.intent ? { created } : {}),
        seen: { seq, value, context, status },
      }
      // An earlier copy was refused before the actor existed; this one succeeded.
      if (one.refused === 'NotFound') delete one.refused
      one.answers.push(answer)
      return this.#deps.answered(one, answer)
    }
    const { code } = reply.error
    trace(`client: ${id}: ${code}`)
    if (AGAIN.has(code)) {
      if (one.answers.length === 0) scheduler.schedule(random.between(1, 400), () => this.#give(one))
    } else if (one.answers.length > 0 || !REFUSALS.has(code))
      fail(`${id} to ${one.address} was answered before and is now refused: ${reply.error.message}`)
    // Another copy may still be stepped, or its reply was lost: the outcome is unknown.
    else if (this.#unheard(one) > 0) one.abandoned = true
    else one.refused = code
  }
}

function commandOf({ id: commandId, intent }: ClientCommand, target: string): Command {
  if ('start' in intent) return { kind: 'start', commandId, target, input: intent.start }
  const delay = 'delayMs' in intent && intent.delayMs !== undefined ? { delayMs: intent.delayMs } : {}
  return { kind: 'message', commandId, target, event: intent.event, ...delay }
}
