/** Runs a generated program as real workflows, through the engine's step function. */

import assert from 'node:assert/strict'
import { decode, encode } from '#actors/codec/codec.ts'
import { joined } from '#actors/codec/split-bytes.ts'
import type { TracedErrorValue } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Command, InvocationToken } from '#actors/model/command.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { isOfCompensation } from '#actors/model/problem.ts'
import { type ActorRecord, endOf, type Invocation, taskAt } from '#actors/model/record.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { readWorkflowState } from '#machines/workflow/stored-workflow.ts'
import type { WorkflowData } from '#machines/workflow/workflow-data.ts'
import { type ActorInstance, recordBytesOf, revive } from '#runtime/core/engine/step/actor-instance.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { stoppedTasks } from '#runtime/core/engine/step/calls/stopped-calls.ts'
import { cannotWaitForRelease, holdIfRoom } from '#runtime/core/engine/step/held/held-commands.ts'
import { timerCommand } from '#runtime/core/engine/step/timer-command.ts'
import {
  type AnyDefinition,
  activity,
  calls,
  defineWorkflow,
  saga,
  starts,
  step,
  undo,
} from '#runtime/index.ts'
import type { Random } from '#test/simulation/random.ts'
import { type ActorView, type Event, isCall, MISTAKES, type System } from './interpreter.ts'
import { Money } from './money.ts'
import { type Program, sourceOf } from './programs.ts'

const work = activity(async () => {})
const awaitedWork = activity(async () => {}, { onStop: 'wait' })
const STARTER: InvocationToken = {
  actor: 'starter/s',
  incarnation: 1,
  id: 's',
  epoch: 1,
  task: 0,
  attempt: 1,
}

const MESSAGES = [
  [/yielded a second time.*begin/, MISTAKES.again],
  [/^TypeError: e\d+$/, MISTAKES.bug],
  [/another input/, MISTAKES.input],
  [/would skip a finally block/, MISTAKES.restart],
] as const

export function bindingsOf(root: Program, changed?: string): Bindings {
  const all: AnyDefinition[] = []
  const define = (program: Program): AnyDefinition => {
    const actors: Record<string, unknown> = { work, awaitedWork, callRoot: calls(root.name) }
    for (const child of program.children) {
      const definition = define(child)
      Object.assign(actors, { [child.name]: definition, [`start_${child.name}`]: starts(definition) })
    }
    const run = new Function('step', 'saga', 'undo', `return ${sourceOf(program, changed)}`)(step, saga, undo)
    all.push(defineWorkflow({ type: program.name, version: '1', actors: actors as never, run }))
    return all.at(-1)!
  }
  define(root)
  return new Bindings(all)
}

export class EngineSystem implements System {
  readonly #program: Program
  #bindings: Bindings
  readonly #crashes: () => boolean
  readonly #root: string
  readonly #instances = new Map<string, ActorInstance>()
  /** In the order in which they began. */
  readonly #active = new Set<string>()
  readonly #views = new Map<string, { record: ActorRecord; view: ActorView }>()
  readonly #pending: Command[] = []
  readonly #log: string[] = []
  /** The numbers of calls by their ids, in the order in which they came. */
  readonly #calls = new Map<string, number>()
  /** The calls that have failed, in that order. They stand for the history that a retry reads. */
  readonly #failures: { address: string; invocation: Invocation }[] = []
  #position = 0
  #hasFailed = false
  #now = 0
  format: number
  readonly money = new Money()
  /** Chooses the calls whose outcomes come from an operator. The code must not notice that. */
  detours: Random | undefined
  /** For all steps but starts and the calls of other actors. */
  #limits = limits
  /** Whether a full record has refused the last event. */
  hasRefused = false
  /** The operations `overflow`, which wait for the test. */
  readonly #overflows = new Map<string, Command>()

  /** @param crashes whether the actor has lost all that is not in its record before the next step */
  constructor(program: Program, bindings: Bindings, crashes: () => boolean, format = CURRENT_FORMAT) {
    this.#program = program
    this.#bindings = bindings
    this.#crashes = crashes
    this.#root = `${program.name}/root`
    this.format = format
    this.#handle({ kind: 'start', target: this.#root, input: 0, link: STARTER })
  }

  set recordBytesMax(recordBytesMax: number) {
    this.#limits = { ...limits, recordBytesMax }
  }

  actors(): ActorView[] {
    return Array.from(this.#active, address => {
      const { record } = this.#instances.get(address)!
      const known = this.#views.get(address)
      if (known?.record === record) return known.view
      const { data } = readWorkflowState(joined(record.state))
      const view = {
        name: nameOf(record),
        activities: activitiesOf(record).map(labelOf),
        timers: record.timers.length,
        events: data.events.map(({ number }) => number as number),
        calls: callsOf(data, this.#calls),
        hasFailedCompensation: isOfCompensation(record.failedTask),
      }
      this.#views.set(address, { record, view })
      return view
    })
  }

  /** The stored states of all actors. */
  states(): string[] {
    return [...this.#instances.values()].map(({ record }) =>
      Buffer.from(joined(record.state)).toString('hex'),
    )
  }

  takeLog(): string[] {
    return this.#log.splice(0)
  }

  send(actor: number, event: Event): void {
    const call = isCall(event) && this.format >= 5 && { isCall: true, commandId: String(event.number) }
    this.#handle({ kind: 'message', target: this.#record(actor).address, event: { ...event }, ...call })
  }

  finish(actor: number, activity: number, result: { output: string } | { error: string }): void {
    const record = this.#record(actor)
    const { address, incarnation } = record
    const invocation = activitiesOf(record)[activity]!
    const { id, epoch } = invocation
    if ('error' in result) {
      this.#failures.push({ address, invocation })
      this.money.noteDeclined(labelOf(invocation))
    }
    const outcome =
      'error' in result
        ? { status: 'error', error: { name: 'TypeError', message: result.error }, retry: false }
        : { status: 'done', output: result.output }
    const token = { actor: address, incarnation, id, epoch, task: 0, attempt: 1 }
    const isStopped = invocation.isStopping ?? invocation.isLastAttempt
    if (!isStopped && this.detours?.chance(0.3)) this.#settle(token, result, this.detours)
    else this.#handle({ kind: 'result', target: address, token, outcome })
  }

  /** Pauses a call and settles it, perhaps in a quarantine, and perhaps days later from records that were restored. */
  #settle(token: InvocationToken, result: { output: string } | { error: string }, random: Random): void {
    const operate = (order: object) => this.#handle({ kind: 'operator', target: token.actor, order })
    const isQuarantined = random.chance(0.4)
    operate({ type: 'pauseCall', token })
    if (isQuarantined) operate({ type: 'quarantine', reason: 'a test' })
    if (random.chance(0.3)) {
      this.#now += 3 * 86_400_000
      for (const [address, { record, binding }] of this.#instances)
        this.#instances.set(address, revive(decode(encode(record)) as ActorRecord, binding))
    }
    const outcome =
      'error' in result
        ? { as: 'failed', reason: result.error }
        : { as: 'done', reason: 'a test', result: result.output }
    operate({ type: 'settle', call: token.id, ...outcome })
    if (isQuarantined) operate({ type: 'release' })
  }

  fire(actor: number, timer: number): void {
    const record = this.#record(actor)
    const fired = record.timers[timer]!
    // The interpreter has no clock. Moving to a distant date would pass the deadlines of steps that a join has yet to begin.
    if (fired.dueAt >= 1e9) Object.assign(fired, { dueAt: record.at })
    this.#handle(timerCommand(record, fired))
  }

  cancel(): void {
    this.#handle({ kind: 'operator', target: this.#root, order: { type: 'cancel', token: STARTER } })
  }

  retry(actor: number): void {
    const { address, incarnation, version, seq } = this.#record(actor)
    const { binding, state, record } = this.#instances.get(address)!
    const { waits } = binding.logic.compensations!.reopened(state, address)
    const failed = this.#failures.filter(one => one.address === address).map(one => one.invocation)
    const invocations = failed
      .filter(one => waits.includes(one.id) && one === failed.findLast(({ id }) => id === one.id))
      .map(one => ({ ...one, tasks: [{ input: taskAt(one, 0)!.input, attempt: 1, state: 'queued' }] }))
    const point = encode({ invocations, timers: [], children: [], commands: [] })
    const order = {
      type: 'reset',
      toSeq: seq,
      reason: 'retried',
      incarnation,
      version,
      point,
      end: endOf(record),
    }
    this.#handle({ kind: 'operator', target: address, order })
  }

  /** An active actor that waits for its operation `overflow`; -1 if there is none. */
  get full(): number {
    if (this.#overflows.size === 0) return -1
    const isFull = (actor: number) => recordBytesOf(this.#record(actor)) > this.#limits.recordBytesMax
    return [...this.#active].findIndex((address, actor) => this.#overflows.has(address) && isFull(actor))
  }

  overflow(actor: number): void {
    const { address } = this.#record(actor)
    const command = this.#overflows.get(address)!
    this.#overflows.delete(address)
    // The run would be suspended. It gets the operation with which an operator gives it up.
    this.#handle({ ...command, order: { ...Object(command).order, type: 'fail' } })
  }

  deploy(changed: string): void {
    this.#bindings = bindingsOf(this.#program, changed)
    for (const [address, { record }] of this.#instances)
      this.#instances.set(address, revive(record, this.#bindings.of(record)))
  }

  #record(actor: number): ActorRecord {
    return this.#instances.get([...this.#active][actor]!)!.record
  }

  #handle(command: object): void {
    this.hasRefused = false
    this.#pending.push({ commandId: `c${this.#position}`, ...command } as Command)
    for (let next = this.#pending.shift(); next !== undefined; next = this.#pending.shift()) this.#apply(next)
  }

  #apply(command: Command): void {
    if (this.#hasFailed) return
    const { target } = command
    let before = this.#instances.get(target)
    if (before !== undefined && this.#crashes())
      before = revive(decode(encode(before.record)) as ActorRecord, before.binding)
    if (command.kind === 'message' && command.isCall)
      this.#calls.set(command.commandId, command.event.number as number)
    const isLimited = before?.record.status === 'active' && !(command.kind === 'message' && command.ask)
    const deps = {
      position: ++this.#position,
      now: this.#now,
      limits: isLimited ? this.#limits : limits,
      bindings: this.#bindings,
      format: this.format,
      sendsMax: Number.POSITIVE_INFINITY,
      sendsBytesMax: Number.POSITIVE_INFINITY,
      digest: false,
    }
    let application = applyCommand(before, command, deps)
    if (before?.record.quarantine && application.kind === 'refused' && !cannotWaitForRelease(command))
      application = holdIfRoom(before, command, deps) ?? application
    if (application.kind === 'dropped') return
    if (application.kind === 'startFailed') return this.#fail(application.error)
    if (application.kind !== 'applied')
      assert.fail(`${target}: ${application.kind} ${JSON.stringify(application)}`)
    const { instance, entry, published, sends, released } = application
    if (command.kind === 'message' && entry.outcome === 'failed' && entry.error?.name === 'TooLargeError') {
      this.hasRefused = true
      return
    }
    if (entry.outcome === 'failed') return this.#fail(entry.error!)
    const { record } = instance
    this.#instances.set(target, instance)
    if (nameOf(record) === 'order') {
      // The engine lists each stopped call that has read its key, unless a compensation covers it.
      for (const { invocation } of before === undefined ? [] : stoppedTasks(before.record, application))
        this.money.noteStopped(labelOf(invocation), !application.coveredCalls?.includes(invocation.id))
      this.money.noteRunning(activitiesOf(record).map(labelOf))
      if (record.status !== 'active' && !hasReturned(instance)) this.money.assertReturned()
    }
    for (const { event } of published) this.#log.push(`${nameOf(record)} ${event.label} ${event.value}`)
    if (record.status === 'active') this.#active.add(target)
    else if (entry.outcome !== 'unhandled') {
      const { data } = readWorkflowState(joined(record.state))
      const { output, error } = data
      // A run keeps its mailbox for the retry of a compensation.
      const calls = callsOf(data, this.#calls).filter(
        call => error?.code !== 'CompensationFailed' || !call.endsWith('pending'),
      )
      this.#log.push(`${nameOf(record)} ${record.status} ${JSON.stringify(wordFor(error) ?? output)}`)
      this.#log.push(`${nameOf(record)} calls ${JSON.stringify(calls)}`)
      const left = entry.unreceived?.map(({ number }) => number) ?? []
      this.#log.push(`${nameOf(record)} unreceived ${JSON.stringify(left)}`)
      this.#active.delete(target)
      this.#overflows.delete(target)
    }
    for (const sent of sends)
      if (sent.kind === 'operator' && sent.order.type === 'overflow') this.#overflows.set(target, sent)
      else this.#pending.push(sent)
    for (const held of released) this.#apply(held)
    const resume = record.timers.find(({ id }) => id === 'xstate.resume')
    if (resume !== undefined) this.#apply(timerCommand(record, resume))
  }

  #fail({ message, stack }: TracedErrorValue): void {
    const mistake = MESSAGES.find(([pattern]) => pattern.test(message))?.[1]
    assert.ok(mistake !== undefined, stack)
    this.#log.push(mistake)
    this.#hasFailed = true
    this.#active.clear()
  }
}

function wordFor(error: TracedErrorValue | undefined): string | undefined {
  return error?.code === 'FailedByOperator' ? error.message : (error?.code ?? error?.message)
}

function nameOf({ address, child }: ActorRecord): string {
  return child?.srcs.at(-1) ?? address.slice(0, address.indexOf('/'))
}

function activitiesOf({ invocations }: ActorRecord) {
  return itemsOf(invocations).filter(({ src }) => src === 'work' || src === 'awaitedWork' || src === 'inline')
}

/**
 * A run that has returned fails nevertheless if a loser's refund has failed. It succeeds once that refund is retried.
 */
function hasReturned({ record }: ActorInstance): boolean {
  const { status, error } = readWorkflowState(joined(record.state)).data
  const hasOnlyFailedRefund = error?.code === 'CompensationFailed' && !('runError' in Object(error.details))
  return status === 'done' || hasOnlyFailedRefund
}

function labelOf(invocation: Invocation): string {
  return Object(taskAt(invocation, 0)?.input).label ?? ''
}

function callsOf({ calls = [] }: WorkflowData, numbers: ReadonlyMap<string, number>): string[] {
  const lines: string[] = []
  for (const [id, number] of numbers) {
    const call = calls.find(one => one.id === id)
    const answer = call?.value ?? wordFor(call?.error)
    if (call !== undefined) lines.push(`${number} ${call.status}${answer === undefined ? '' : ` ${answer}`}`)
  }
  return lines
}
