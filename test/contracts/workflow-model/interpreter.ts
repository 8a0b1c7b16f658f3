/**
 * What workflows must do, by an interpreter with explicit stacks. It shares no code with the product and uses no
 * generators.
 */
import {
  type Answer,
  type Block,
  hasThrow,
  type Operation,
  type Program,
  ROUNDS,
  type Statement,
} from './programs.ts'

/** What both the product and this interpreter offer to the test. */
export interface System {
  /** The actors that are active, in the order in which they began. */
  actors(): ActorView[]
  /** What all actors have logged, and how they ended, since the last call. */
  takeLog(): string[]
  send(actor: number, event: Event): void
  finish(actor: number, activity: number, outcome: { output: string } | { error: string }): void
  fire(actor: number, timer: number): void
  /** Cancels the first actor. */
  cancel(): void
  /** Repeats the failed compensations of an actor's sagas. */
  retry(actor: number): void
  /** Stops an actor whose record is full. */
  overflow(actor: number): void
  /** From now on the code gives the activity with that label another input. */
  deploy(changed: string): void
}

/** The last line of a log. The step that has it takes no effect, and no actor is looked at afterwards. */
export const MISTAKES = {
  again: 'mistake: a step was yielded again',
  input: 'mistake: an input has changed',
  bug: 'mistake: a TypeError has left its thread',
  restart: 'mistake: continueAsNew would skip a finally block',
}

class Mistake extends Error {}

/** Stopped code has been tried with a late result. It must not have got further than to its last `undo`. */
class Overrun extends Error {
  undosAdded = 0
}

export interface ActorView {
  name: string
  /** The labels in the inputs of those in progress, in the order in which they began. */
  activities: unknown[]
  timers: number
  /** The numbers of the events that no code has received. */
  events: number[]
  /** `number status reply` of each call, in the order in which they came. */
  calls: string[]
  hasFailedCompensation: boolean
}

export interface Event {
  type: string
  number: number
}

export function isCall({ number }: Event): boolean {
  return number % 2 === 1
}

/** `events` are those in the value that no code has seen. */
type Completion =
  | { type: 'normal' | 'return'; value: unknown; events?: Event[]; isLate?: boolean }
  | { type: 'throw'; error: string }
  | { type: 'stop' }

type Frame = { isStopped?: boolean } & (
  | { kind: 'block'; block: Block; next: number }
  | { kind: 'log'; label: string; answer: Answer; isSilent: boolean }
  | { kind: 'begun'; statement: Extract<Statement, { kind: 'begin' }>; task: Thread }
  | { kind: 'scope'; names: Names }
  | { kind: 'function'; block: Block }
  | { kind: 'try' | 'catch'; statement: Try }
  | { kind: 'finally'; statement: Try; after: Completion }
)

type Try = Extract<Statement, { kind: 'try' }>
type Call = Extract<Frame, { kind: 'function' }>

/** Of a stopped thread whose code continues up to its next step outside of a clean-up. */
interface Finishing {
  /** The `finally` blocks that are no clean-up, since the stop came within them. */
  interrupted: { call: Call; statement: Try }[]
  replacesError: boolean
  /** Whether a clean-up with a `throw` statement has waited for a step. Then the stop replaces no error. */
  mayFail?: boolean
  /** Whether the stop was thrown in place of a log or a reply. */
  isThrown?: boolean
  /** The `finally` block that was running when the stop came, for as long as the code is in it. */
  heldBy?: { call: Call; statement: Try } | undefined
  /** Whether the code has gone on with the result of a call that has succeeded after the stop. */
  isLate?: boolean | undefined
  /** Whether a group gets no result from the thread, even if its code returns. */
  dropsResult?: boolean
  /** Set for the main thread: whether it would succeed if its code returned now. */
  maySucceed?: () => boolean
}

/** How often each of the rarer ways to end was met. */
export const met = {
  shieldResults: 0,
  joinedShieldResults: 0,
  thrownStops: 0,
  failedTasks: 0,
  overflows: 0,
  restartsAfterFailedCleanUps: 0,
  restartsAfterResults: 0,
  sparedCleanUps: 0,
  rejections: 0,
  repliesToActors: 0,
  compensations: 0,
  delayedCompensations: 0,
  failedCompensations: 0,
  failedSagas: 0,
  stoppedSagas: 0,
  nestedSagas: 0,
  retriedCompensations: 0,
  heldRestarts: 0,
  heldStops: 0,
  heldStopsEndedByEvents: 0,
  lateCancellations: 0,
  lateResults: 0,
  withheldLateResults: 0,
  haltsAtUndos: 0,
  awaitedFirstAttempts: 0,
  undoneBranches: 0,
  returnedEvents: 0,
}

/** The visible tasks. */
type Names = Readonly<Record<string, Thread>>

interface Undo {
  block: Block
  number: number
  thread: Thread
}

/** A saga or a compensation, with what `undo` has added in it. */
interface Scope {
  outer: Scope | undefined
  undos: Undo[]
  /** Whether it began with an `undo`, or with a call. Only in the first case does an `undo` cover the call after it. */
  first?: 'undo' | 'call'
}

/** A saga, or a member of a group that has lost, whose compensations are due. */
interface UndoneSaga {
  scope: Scope
  /** For a member. */
  member?: Thread
  current?: Thread
  goOn(): void
}

interface Thread {
  scope: Scope | undefined
  /** For a compensation of a saga: the call whose error it has got last, if nothing in it could handle that. */
  failedAt?: { wait: Wait; stack: Frame[] } | undefined
  stack: Frame[]
  /** What it begins with in its first turn. */
  first: Operation | undefined
  /** What it continues with in its next turn. */
  resumed: Completion | undefined
  wait: Wait | Group | TaskWait | undefined
  isStopped: boolean
  /** The error of a clean-up, which comes out when the thread ends. */
  failure: string | undefined
  /** That error, without one that a function has thrown and still holds while its next `finally` block runs. */
  surfaced?: string | undefined
  /** Whether `resumed` is such an error. */
  isFailureDue: boolean
  parent: Group | undefined
  /** The tasks that were visible where it began. */
  names: Names
  /** For a task: the thread that began it. */
  owner?: Thread
  /** The tasks that it has begun. */
  tasks: Thread[]
  /** How its code has ended. The thread ends when its tasks have. */
  completion?: Completion
  /** For a task: how it has ended, and whether any code has learned that. */
  end?: Completion
  isObserved?: boolean
  finishing?: Finishing | undefined
  /** Its result, if that comes from a shield. */
  kept?: { value: unknown; events: Event[]; isLate?: boolean | undefined } | undefined
  /** Whether its present turn has begun with a late result. */
  actsOnLateResult?: boolean
  /** Whether `continueAsNew` has dropped its code. */
  isDropped?: boolean
  /** That code, and the result of a shield that it has not got. */
  skipped?: { stack: Frame[]; result?: Completion } | undefined
  /** Whether it runs such code, since the restart was called off. */
  isReopened?: boolean
  /** Whether its code has run since it was stopped. */
  isUnwinding?: boolean
  /** The task that it is, or belongs to. */
  task: Thread | undefined
  lastEvent?: Event
  /** For a task: the types that it has waited for, the events that it has got, and the last event of its owner before it. */
  types: Set<string>
  events: Event[]
  begunFor?: Event | undefined
  /** The compensations that were added directly before its next step, and that cover no call yet. */
  freshUndos?: Undo[] | undefined
  /** Whether it has lost a race, or has failed in a race or an `allSettled`. */
  hasLost?: boolean
  /** Whether it runs a generator function, and not just one operation. */
  hasCode: boolean
}

interface TaskWait {
  thread: Thread
  task: Thread
  wantsResult: boolean
}

interface Wait {
  thread: Thread
  operation: Operation
  /** For an activity. */
  input?: string
  child?: Actor
  isCancelled?: boolean
  /** For an activity that began after an `undo`: once it is stopped, only compensations wait for it. */
  delaysUndo?: boolean
  /** A caller may compensate for it, so a stop waits for its attempts. */
  mayBeUndone?: boolean
  /** Whether an `undo` came directly before it. */
  isCovered?: boolean
  /** Whether its stopped thread still gets a success. */
  givesResult?: boolean
}

interface Group {
  thread: Thread
  operation: Extract<Operation, { of: Operation[] }>
  members: Thread[]
  ended: Map<Thread, Completion>
  decision: Completion | undefined
  failure: string | undefined
  events: Event[]
  isStopped?: boolean
  /** The results that it can still pass on, oldest first. */
  results: Map<Thread, Completion>
  /** The members whose compensations are running. */
  undoing: Set<Thread>
}

const ANSWERED = { reply: 'replied', reject: 'unanswered' }
const THROWN_STOP: Completion = { type: 'throw', error: 'Stopped' }
const COMPENSATION_FAILED: Completion = { type: 'throw', error: 'CompensationFailed' }
const NORMAL: Completion = { type: 'normal', value: undefined }

export class ReferenceSystem implements System {
  readonly active: Actor[] = []
  readonly messages: (() => void)[] = []
  log: string[] = []
  /** The length of the log when the present step began. */
  committed = 0
  changed: string | undefined
  root!: Actor
  /** For the steps in which code has overrun, by their number: how many compensations its actor had added then. */
  readonly #halts = new Map<number, number>()
  #stepNumber = 0
  /** What the test has done so far. All of it is done again after an overrun. */
  readonly #inputs: (() => void)[] = []

  /** False for the rules of format 12. */
  readonly finishesWork: boolean

  constructor(program: Program, finishesWork: boolean) {
    this.finishesWork = finishesWork
    this.#give(() => {
      this.root = new Actor(this, program, () => {})
      this.#handle(() => this.root.start(0))
    })
  }

  /** In the present step, code with a late result runs only until its actor has added this many compensations. */
  get halt(): number | undefined {
    return this.#halts.get(this.#stepNumber)
  }

  actors(): ActorView[] {
    return this.active.map(actor => actor.view())
  }

  takeLog(): string[] {
    return this.log.splice(0)
  }

  send(actor: number, event: Event): void {
    this.#give(() => this.#handle(() => this.active[actor]!.take(event)))
  }

  finish(actor: number, activity: number, outcome: { output: string } | { error: string }): void {
    const completion: Completion =
      'error' in outcome ? { type: 'throw', error: outcome.error } : { type: 'normal', value: outcome.output }
    this.#give(() => {
      const target = this.active[actor]!
      this.#handle(() => target.complete(target.activities[activity]!, completion))
    })
  }

  fire(actor: number, timer: number): void {
    this.#give(() => {
      const target = this.active[actor]!
      this.#handle(() => target.complete(target.timers[timer]!, NORMAL))
    })
  }

  cancel(): void {
    this.#give(() => this.#handle(() => this.root.cancel()))
  }

  /** The first actor with a failed compensation whose retry this interpreter can predict, or -1. */
  get retryable(): number {
    return this.active.findIndex(actor => actor.isRetryable)
  }

  retry(actor: number): void {
    this.#give(() => this.active[actor]!.retry())
  }

  overflow(actor: number): void {
    this.#give(() => this.#handle(() => this.active[actor]!.overflow()))
  }

  deploy(changed: string): void {
    this.#give(() => {
      this.changed = changed
    })
  }

  #give(input: () => void): void {
    const unreadLog = [...this.log]
    try {
      input()
      this.#inputs.push(input)
    } catch (error) {
      if (!(error instanceof Overrun)) throw error
      this.#halts.set(this.#stepNumber, error.undosAdded)
      this.active.length = this.messages.length = this.#stepNumber = 0
      this.changed = undefined
      for (const earlier of this.#inputs) earlier()
      this.log = unreadLog
      this.#give(input)
    }
  }

  #handle(first: () => void): void {
    try {
      for (let next: (() => void) | undefined = first; next !== undefined; next = this.messages.shift()) {
        this.committed = this.log.length
        this.#stepNumber++
        next()
      }
    } catch (error) {
      if (!(error instanceof Mistake)) throw error
      this.log = [...this.log.slice(0, this.committed), error.message]
      this.active.length = 0
    }
  }
}

class Actor {
  readonly #system: ReferenceSystem
  readonly #program: Program
  readonly #report: (completion: Completion, isOfCleanUp: boolean) => void
  /** The last child under each id. An id is used again after `continueAsNew`. */
  readonly #children = new Map<string, Actor>()
  #uses = new Map<string, number>()
  /** The inputs that activities have got in this round. */
  #inputs = new Set<string | undefined>()
  #status: 'new' | 'active' | 'ended' = 'new'
  /** The child that starts when this one has ended. */
  #successor: Actor | undefined
  #predecessor: Actor | undefined
  #round = 0
  #main!: Thread
  /** Whether the next round begins when the main thread has ended. */
  #isRestarting = false
  /** The dropped threads that have ended with the present main thread, and those that are left from earlier ones. */
  #skipped: Thread[] = []
  #toUnwind: Thread[] = []
  /** The last error since the restart was called off, or else the result that has called it off. */
  #ownEnd: Completion | undefined
  #undos: Undo[] = []
  #undosAdded = 0
  #overrun: Overrun | undefined
  /** Whether `undo` was called outside of any saga, even if a branch that has lost has run that compensation. */
  #isSaga = false
  #first: Scope['first']
  /** The threads whose stop waits for a `finally` block. */
  #held: Thread[] = []
  /** Set when the main thread has returned while it had tasks. */
  #tasksAtReturn: 'running' | 'stopped' | undefined
  /** The events that tasks without code have received, and that no code has got. */
  readonly #unread = new Set<Event>()
  readonly #undoneSagas = new Set<UndoneSaga>()
  /** The compensations of sagas that run, and those that have failed. */
  readonly #compensating = new Set<Thread>()
  readonly #failedCompensations: Thread[] = []
  /** Whether the next round waits for those. */
  #isRestartHeld = false
  /** Whether the first ready thread enters or leaves a saga, and so continues the present turn. */
  #continuesTurn = false
  /** Set when the compensations are due: how the actor ends after them, and whether one runs. */
  #undoing: { end: Completion; isBusy: boolean } | undefined
  /** The labels of the `TypeError`s that its own code has thrown. */
  readonly #bugs = new Set<string>()
  #isCancelled = false
  #isFull = false
  #sparesCleanUps = false
  #failedTasks: Thread[] = []
  #ready: Thread[] = []
  #waits: Wait[] = []
  #taskWaits: TaskWait[] = []
  /** Tasks that are stopped at the end of the present turn. */
  #toStop: Thread[] = []
  readonly #calls = new Map<Event, string>()
  /** The other actors that wait for a reply. */
  readonly #callers = new Map<Event, (end: Completion) => void>()
  /** Events that no code has received; `#free` are those that no result holds. */
  readonly #unreceived = new Set<Event>()
  #free: Event[] = []

  constructor(
    system: ReferenceSystem,
    program: Program,
    report: (end: Completion, isOfCleanUp: boolean) => void,
  ) {
    this.#system = system
    this.#program = program
    this.#report = report
  }

  get activities(): Wait[] {
    return this.#waits.filter(({ operation }) => operation.kind === 'activity')
  }

  get timers(): Wait[] {
    return this.#waits.filter(
      ({ operation: one }) => one.kind === 'sleep' || (one.kind === 'receive' && one.timeoutMs),
    )
  }

  view(): ActorView {
    return {
      name: this.#program.name,
      activities: this.activities.map(({ input }) => input),
      timers: this.timers.length,
      events: [...this.#unreceived].map(({ number }) => number),
      calls: [...this.#calls].map(([{ number }, status]) => `${number} ${status}`),
      hasFailedCompensation: this.#failedCompensations.length > 0,
    }
  }

  get isRetryable(): boolean {
    const failed = this.#failedCompensations
    return failed.length > 0 && failed.every(({ failedAt }) => failedAt !== undefined)
  }

  get #hasUnfinishedSagas(): boolean {
    const areDue = [...this.#undoneSagas].some(({ scope }) => scope.undos.length > 0)
    return areDue || this.#compensating.size + this.#failedCompensations.length > 0
  }

  retry(): void {
    for (const failed of this.#failedCompensations.splice(0)) {
      const { wait, stack } = failed.failedAt!
      const { completion: _, ...rest } = failed
      const thread: Thread = { ...rest, stack, failedAt: undefined }
      thread.wait = { ...wait, thread }
      this.#waits.push(thread.wait)
      this.#compensating.add(thread)
      met.retriedCompensations++
    }
  }

  start(round: number): void {
    this.#system.committed = this.#system.log.length
    this.#status = 'active'
    this.#system.active.push(this)
    this.#beginRound(round)
    this.#run()
  }

  take(event: Event): void {
    if (this.#waits.some(({ operation: one }) => one.kind === 'receive' && one.types.includes(event.type)))
      this.#assertSameInputs()
    if (isCall(event)) this.#calls.set(event, 'pending')
    this.#unreceived.add(event)
    this.#free.push(event)
    if (!this.#inputs.has(this.#system.changed)) this.#run()
  }

  takeCall(event: Event, answer: (end: Completion) => void): void {
    this.#callers.set(event, answer)
    if (this.#status === 'active') this.take(event)
    else this.#answerCallers()
  }

  #answerCallers(): void {
    for (const [event, answer] of this.#callers) {
      const [status, reply] = this.#calls.get(event)?.split(' ') ?? []
      if (status === 'pending' && this.#status === 'active') continue
      this.#callers.delete(event)
      if (status === 'replied') met.repliesToActors++
      const end: Completion =
        status === 'replied' ? { type: 'normal', value: reply } : { type: 'throw', error: 'NotHandled' }
      this.#system.messages.push(() => answer(end))
    }
  }

  complete(wait: Wait, completion: Completion, isOfCleanUp = false): void {
    if (!this.#waits.includes(wait)) return
    this.#assertSameInputs()
    const { thread, operation } = wait
    const isPlain =
      thread.tasks.length === 0 &&
      !this.#hasEnding(thread.scope) &&
      thread.stack.every(frame => !('statement' in frame))
    if (completion.type === 'throw' && operation.kind === 'activity' && isPlain)
      thread.failedAt = { wait, stack: [...thread.stack] }
    if (wait.isCancelled && isOfCleanUp && completion.type === 'throw') wait.thread.failure = completion.error
    if (wait.givesResult && completion.type === 'normal') {
      met.lateResults++
      this.#waits = this.#waits.filter(other => other !== wait)
      this.#giveToStopped(thread, { type: 'normal', value: completion.value, isLate: true }, [], true, true)
    } else if (wait.isCancelled && wait.delaysUndo) this.#waits = this.#waits.filter(other => other !== wait)
    else this.#resume(wait, wait.isCancelled ? { type: 'stop' } : completion)
    this.#run()
  }

  cancel(awaitsAttempts = false): void {
    if (this.#status === 'new') {
      this.#predecessor!.#successor = undefined
      this.#status = 'ended'
      this.#report({ type: 'stop' }, false)
    }
    if (this.#status !== 'active') return
    this.#assertSameInputs()
    this.#isCancelled = true
    if (awaitsAttempts) for (const wait of this.#waits) wait.mayBeUndone = true
    this.#stop(this.#main)
    this.#run()
  }

  overflow(): void {
    if (this.#main.isStopped || this.#main.completion !== undefined) return
    met.overflows++
    this.#isFull = this.#sparesCleanUps = true
    this.#stop(this.#main)
    this.#sparesCleanUps = false
    this.#run()
  }

  #assertSameInputs(): void {
    if (this.#inputs.has(this.#system.changed)) throw new Mistake(MISTAKES.input)
  }

  #returnUnread(): void {
    const events = [...this.#unread, ...this.#unreceived]
    met.returnedEvents += this.#unread.size
    this.#unread.clear()
    this.#unreceived.clear()
    for (const event of events) this.#unreceived.add(event)
  }

  #beginRound(round: number): void {
    this.#returnUnread()
    this.#first = this.#tasksAtReturn = undefined
    this.#held = []
    this.#undoneSagas.clear()
    this.#undos = []
    this.#undosAdded = 0
    this.#isSaga = false
    this.#waits = []
    this.#failedTasks = []
    this.#inputs = new Set()
    this.#round = round
    this.#isRestarting = false
    this.#toUnwind = []
    this.#uses = new Map()
    this.#free = [...this.#unreceived]
    this.#ready = []
    this.#taskWaits = []
    this.#toStop = []
    for (const [event, status] of this.#calls)
      if (status === 'pending' && !this.#unreceived.has(event)) this.#calls.set(event, 'unanswered')
    this.#main = this.#thread({ kind: 'call', block: this.#program.block }, undefined, {})
  }

  #thread(first: Operation, parent: Group | undefined, names: Names): Thread {
    const unset = { resumed: undefined, wait: undefined, failure: undefined }
    const thread: Thread = {
      ...unset,
      stack: [],
      tasks: [],
      task: parent?.thread.task,
      scope: parent?.thread.scope,
      types: new Set(),
      events: [],
      names,
      first,
      parent,
      isStopped: false,
      isFailureDue: false,
      hasCode: first.kind === 'call',
    }
    this.#ready.push(thread)
    return thread
  }

  /** Threads take turns until all wait. Then the oldest event is received, or else a `receive` without a wait ends. */
  #run(): void {
    while (this.#status === 'active') {
      const thread = this.#ready.shift()
      this.#continuesTurn = false
      if (thread !== undefined) this.#turn(thread)
      else if (this.#overrun !== undefined) throw this.#overrun
      else if (
        !this.#stopWaiting() &&
        !this.#compensateSaga() &&
        !this.#compensate() &&
        !this.#deliver() &&
        !this.#settleFailedTask()
      )
        break
      if (this.#status === 'active' && !this.#continuesTurn)
        for (const task of this.#toStop.splice(0)) if (!task.end) this.#stop(task)
    }
    this.#answerCallers()
  }

  /**
   * Stops the tasks of a run that has returned, or a `finally` block that waits for an event. Returns whether it did.
   */
  #stopWaiting(): boolean {
    if (this.#tasksAtReturn === 'running') {
      this.#tasksAtReturn = 'stopped'
      for (const task of this.#main.tasks) if (task.end === undefined) this.#stop(task)
      return true
    }
    this.#held = this.#held.filter(thread => {
      const [first, now] = [thread.finishing?.heldBy, thread.finishing && firstCleanUp(thread)]
      return first !== undefined && first.call === now?.call && first.statement === now.statement
    })
    const thread = this.#held.find(one => needsEvent(one))
    if (thread === undefined) return false
    met.heldStopsEndedByEvents++
    stopHere(thread)
    thread.isUnwinding = false
    this.#interrupt(thread)
    return true
  }

  /** Lets a stopped thread finish its `finally` block. Returns whether it is in one, and may go on. */
  #holdStop(thread: Thread): boolean {
    const [heldBy] = finallyBlocksOf(thread.stack)
    if (!this.#system.finishesWork || heldBy === undefined || thread.isReopened) return false
    if (thread.failure !== undefined || thread.isFailureDue || needsEvent(thread)) return false
    met.heldStops++
    finish(thread, [])
    const isAtShield =
      thread.wait !== undefined && 'members' in thread.wait && thread.wait.operation.kind === 'shield'
    Object.assign(thread.finishing!, { heldBy, dropsResult: !isAtShield })
    if (thread === this.#main && !isAtShield)
      Object.assign(thread.finishing!, { replacesError: false, maySucceed: () => this.#undos.length === 0 })
    this.#held.push(thread)
    for (const task of isAtShield ? [] : thread.tasks)
      if (!task.end && !awaits(thread, task)) this.#stop(task)
    return true
  }

  #undosIn(thread: Thread): Undo[] {
    return (thread.scope?.undos ?? this.#undos).filter(undo => lineOf(undo.thread).includes(thread))
  }

  #actsAsSaga(thread: Thread): boolean {
    if (thread === this.#main) return this.#isSaga && !thread.isDropped
    return (
      thread.parent?.operation.kind === 'saga' ||
      (thread.hasLost === true && this.#undosIn(thread).length > 0)
    )
  }

  /** Whether the thread of a call that is being stopped still gets its result. */
  #givesResult({ thread, operation, isCovered }: Wait): boolean {
    const isWaitedFor = operation.kind === 'start' ? operation.cancel === 'wait' : operation.kind === 'child'
    if (!this.#system.finishesWork || !(isWaitedFor || operation.kind === 'activity')) return false
    const line = lineOf(thread)
    const firstOther = line.findIndex(one => !isStopping(one) && !hasEndedBadly(one))
    const stopped = firstOther === -1 ? line : line.slice(0, firstOther)
    if (stopped.some(one => this.#actsAsSaga(one))) return !isCovered
    const isOfReturn =
      this.#tasksAtReturn === 'stopped' && stopped.length > 0 && line[firstOther] === this.#main
    if (isOfReturn) met.awaitedFirstAttempts++
    return isOfReturn
  }

  /** Runs the compensations of a member that has lost. Its group waits for them. */
  #undoMember(member: Thread, group: Group, completion: Completion): void {
    const undos = this.#undosIn(member)
    const isInShield = ({ thread }: Undo) => {
      const line = lineOf(thread)
      return line.slice(0, line.indexOf(member)).some(isShielded)
    }
    if (undos.length === 0 || (member.kept && completion.type !== 'throw' && undos.every(isInShield))) return
    met.undoneBranches++
    const all = member.scope?.undos ?? this.#undos
    all.push(...all.splice(0).filter(undo => !undos.includes(undo)))
    group.undoing.add(member)
    const goOn = () => {
      group.undoing.delete(member)
      this.#endIfIdle(group)
    }
    this.#undoneSagas.add({ scope: { outer: undefined, undos }, member, goOn })
  }

  #endIfIdle(group: Group): void {
    if (group.ended.size === group.members.length && group.undoing.size === 0) this.#endGroup(group)
  }

  /** Whether a stopped call has not ended: within that scope, or else anywhere. */
  #hasEnding(scope?: Scope): boolean {
    const isWithin = (inner: Scope | undefined): boolean =>
      inner === scope || (inner !== undefined && isWithin(inner.outer))
    return this.#waits.some(({ isCancelled, thread }) => isCancelled && isWithin(thread.scope))
  }

  #beginNewest(undos: Undo[]): Thread {
    const { block } = undos.sort((a, b) => a.number - b.number).pop()!
    const thread = this.#thread({ kind: 'call', block }, undefined, {})
    thread.scope = { outer: undefined, undos: [] }
    return thread
  }

  #continueTurn(): void {
    this.#ready.unshift(this.#ready.pop()!)
    this.#continuesTurn = true
  }

  #sagaEnded(body: Thread, group: Group, completion: Completion): void {
    const scope = body.scope!
    const wasStopped = group.isStopped
    Object.assign(group.thread, { lastEvent: body.lastEvent })
    body.kept = undefined
    body.tasks = []
    if (completion.type !== 'throw' && !wasStopped) {
      const undos = scope.undos.splice(0)
      if (scope.outer !== undefined && undos.length > 0) met.nestedSagas++
      if (scope.outer !== undefined) scope.outer.undos.push(...undos)
      else if (this.#isSaga) this.#undos.push(...undos)
    }
    if (scope.undos.length === 0) {
      this.#ended(body, completion)
      return this.#continueTurn()
    }
    met[wasStopped ? 'stoppedSagas' : 'failedSagas']++
    const goOn = () => this.#ended(body, group.isStopped === wasStopped ? completion : { type: 'stop' })
    this.#undoneSagas.add({ scope, goOn })
  }

  /** Begins the next compensation of a saga, or ends that saga after the last. Returns whether either was due. */
  #compensateSaga(): boolean {
    const isBusy = (one?: Thread) => one && (this.#compensating.has(one) || this.#hasEnding(one.scope))
    const hasEnding = ({ scope, member }: UndoneSaga) =>
      member === undefined
        ? this.#hasEnding(scope)
        : this.#waits.some(({ isCancelled, thread }) => isCancelled && lineOf(thread).includes(member))
    const saga = [...this.#undoneSagas].find(one => !hasEnding(one) && !isBusy(one.current))
    if (saga === undefined) return false
    if (saga.scope.undos.length > 0) {
      saga.current = this.#beginNewest(saga.scope.undos)
      this.#compensating.add(saga.current)
    } else {
      this.#undoneSagas.delete(saga)
      saga.goOn()
    }
    return true
  }

  /** Begins the next compensation, or ends the actor after the last. Returns whether either was due. */
  #compensate(): boolean {
    if (this.#isRestartHeld && (this.#isCancelled || !this.#hasUnfinishedSagas)) {
      this.#isRestartHeld = false
      this.#mainEnded({ type: 'stop' })
      return true
    }
    const undoing = this.#undoing
    if (undoing === undefined ? !this.#isRestartHeld : undoing.isBusy) return false
    if (this.#hasEnding()) {
      met.delayedCompensations++
      return false
    }
    if (undoing !== undefined && this.#undos.length > 0) {
      undoing.isBusy = true
      this.#beginNewest(this.#undos)
    } else if (this.#compensating.size > 0) return false
    else this.#close(this.#failedCompensations.length > 0 ? COMPENSATION_FAILED : undoing!.end)
    return true
  }

  #deliver(): boolean {
    const receives = this.#waits.flatMap(wait =>
      wait.operation.kind === 'receive' ? { wait, ...wait.operation } : [],
    )
    for (const event of [...this.#unreceived].filter(one => this.#free.includes(one))) {
      const receiver = receives.find(
        ({ types, skips }) => types.includes(event.type) && event.number % 3 !== skips,
      )
      if (receiver === undefined) continue
      this.#free = this.#free.filter(other => other !== event)
      this.#resume(receiver.wait, { type: 'normal', value: event, events: [event] })
      return true
    }
    const poll = receives.find(({ timeoutMs }) => timeoutMs === 0)
    if (poll !== undefined) this.#resume(poll.wait, NORMAL)
    return poll !== undefined
  }

  /** Returns whether one has left a caller waiting. */
  #settleFailedTask(): boolean {
    if (this.#main.isStopped || this.#main.completion !== undefined) return false
    for (const task of this.#failedTasks) {
      const { owner, begunFor } = task as Thread & { owner: Thread }
      const isUnseen = !task.isObserved && owner.completion === undefined
      const hasMovedOn = this.#waits.some(
        ({ operation: one }) => one.kind === 'receive' && one.types.includes(begunFor?.type ?? ''),
      )
      const own = task.events.filter(event => this.#calls.get(event) === 'pending')
      const isServed = owner.tasks.some(other => other.begunFor === begunFor && other.end === undefined)
      const passed =
        isUnseen && hasMovedOn && !isServed && this.#calls.get(begunFor!) === 'pending' ? [begunFor!] : []
      const isCalled =
        passed.length === 0 && this.#free.some(event => isCall(event) && task.types.has(event.type))
      const mayFail = isUnseen && !owner.isStopped && !isShielded(owner)
      if (mayFail && (own.length > 0 || isCalled)) {
        owner.failure = errorIn(task)
        this.#stop(owner)
      } else if (own.length + passed.length === 0) continue
      else for (const event of [...own, ...passed]) this.#calls.set(event, `unanswered ${errorIn(task)}`)
      met.failedTasks++
      return true
    }
    return false
  }

  #handOver(thread: Thread, events: Event[] = []): void {
    for (const event of events) {
      this.#unreceived.delete(event)
      thread.lastEvent = event
      thread.task?.events.push(event)
    }
  }

  #resume(wait: Wait, completion: Completion): void {
    this.#waits = this.#waits.filter(other => other !== wait)
    this.#schedule(wait.thread, completion)
  }

  #schedule(thread: Thread, completion: Completion): void {
    thread.wait = undefined
    thread.resumed = completion
    this.#ready = [...this.#ready.filter(other => other !== thread), thread]
  }

  #turn(thread: Thread): void {
    const { first, resumed } = thread
    if (first?.kind === 'again') throw new Mistake(MISTAKES.again)
    thread.freshUndos = first && lineOf(thread)[1]?.freshUndos
    if (thread.hasCode && resumed?.type === 'normal')
      for (const part of partsOf(resumed.value)) this.#unread.delete(part as Event)
    thread.first = thread.resumed = undefined
    thread.isFailureDue = false
    let completion = resumed ?? this.#perform(thread, first!)
    thread.actsOnLateResult = resumed?.type === 'normal' && resumed.isLate === true && thread.hasCode
    if (this.#isHalted(thread)) {
      met.withheldLateResults++
      completion = stopHere(thread)
    }
    if (resumed?.type === 'stop') {
      thread.isUnwinding = true
      thread.surfaced = thread.failure
    }
    let stoppedDepth = depthOfStoppedCode(thread)
    let cleanUpDepth = depthOfCleanUp(thread)
    while (completion !== undefined) {
      if (thread.stack.length === cleanUpDepth) {
        cleanUpDepth = undefined
        thread.finishing!.mayFail ||= hasThrow(firstCleanUp(thread)!.statement.finally!)
        if (completion.type === 'throw' && !isCaughtInCleanUp(thread)) {
          thread.failure = completion.error
          completion = stopHere(thread)
        }
      }
      if (thread.stack.length === stoppedDepth) {
        stoppedDepth = undefined
        const isCaught = thread.stack.some(one => one.kind === 'try' && !one.isStopped && one.statement.catch)
        if (completion.type === 'throw' && !isCaught) thread.surfaced = completion.error
      }
      const frame = thread.stack.pop()
      if (frame === undefined) return this.#codeEnded(thread, completion)
      completion = this.#leave(thread, frame, completion)
    }
  }

  /** @param mayGoOn whether the thread has returned, and the code above it may get its result and add an `undo` */
  #endTry({ actsOnLateResult }: Thread, mayGoOn = false): void {
    if (!actsOnLateResult || this.#system.halt !== undefined) return
    this.#overrun = Object.assign(new Overrun(), { undosAdded: this.#undosAdded })
    if (!mayGoOn) throw this.#overrun
  }

  #isHalted({ actsOnLateResult }: Thread): boolean {
    return actsOnLateResult === true && this.#undosAdded >= (this.#system.halt ?? Number.POSITIVE_INFINITY)
  }

  /** Passes a completion to a frame. Returns the completion for the next frame, or undefined if the thread waits. */
  #leave(thread: Thread, frame: Frame, given: Completion): Completion | undefined {
    let completion = given
    if (frame.isStopped && completion.type === 'throw') {
      thread.failure = completion.error
      completion = { type: 'stop' }
    }
    switch (frame.kind) {
      case 'block':
        if (completion.type !== 'normal' || frame.next === frame.block.length) return completion
        thread.stack.push({ ...frame, next: frame.next + 1 })
        return this.#execute(thread, frame.block[frame.next]!)
      case 'log':
        if (completion.type !== 'normal') return completion
        this.#handOver(thread, completion.events)
        if (frame.isSilent) return NORMAL
        if (stopsAtEffect(thread)) return THROWN_STOP
        if (frame.answer && this.#calls.get(completion.value as Event) === 'pending') {
          if (frame.answer === 'reject') met.rejections++
          this.#calls.set(completion.value as Event, `${ANSWERED[frame.answer]} ${frame.label}`)
        }
        this.#log(frame.label, completion.value)
        return NORMAL
      case 'begun': {
        if (completion.type !== 'normal') return completion
        const { name, block } = frame.statement
        return enter(thread, { kind: 'scope', names: { ...namesIn(thread), [name]: frame.task } }, block)
      }
      case 'scope':
        return completion
      case 'function':
        if (frame.isStopped) thread.surfaced = thread.failure
        if (completion.type !== 'return') return completion
        return frame.isStopped && thread.stack.length > 0
          ? { type: 'stop' }
          : { ...completion, type: 'normal' }
      case 'finally':
        return completion.type === 'normal' ? frame.after : completion
      default: {
        const { statement } = frame
        if (frame.kind === 'try' && completion.type === 'throw' && statement.catch !== undefined) {
          if (stopsAtEffect(thread)) {
            thread.stack.push({ kind: 'catch', statement })
            return THROWN_STOP
          }
          this.#log(statement.label, completion.error)
          return enter(thread, { kind: 'catch', statement }, statement.catch)
        }
        return statement.finally
          ? enter(thread, { kind: 'finally', statement, after: completion }, statement.finally)
          : completion
      }
    }
  }

  #execute(thread: Thread, statement: Statement): Completion | undefined {
    switch (statement.kind) {
      case 'await':
        thread.stack.push({
          kind: 'log',
          label: statement.label,
          answer: statement.answer,
          isSilent: statement.isSilent === true,
        })
        return this.#perform(thread, statement.operation)
      case 'begin': {
        this.#endTry(thread)
        if (stopsAtStep(thread)) return stopHere(thread)
        const task = this.#thread(statement.operation, undefined, namesIn(thread))
        Object.assign(task, { owner: thread, task, begunFor: thread.lastEvent, scope: thread.scope })
        thread.tasks.push(task)
        thread.stack.push({ kind: 'begun', statement, task })
        this.#schedule(thread, NORMAL)
        return undefined
      }
      case 'keep':
        thread.stack.push({ kind: 'block', block: [statement.first, ...statement.block], next: 0 })
        return NORMAL
      case 'stop': {
        const task = namesIn(thread)[statement.name]!
        this.#toStop.push(task)
        if (!statement.isAwaited) return NORMAL
        this.#endTry(thread)
        return stopsAtStep(thread) ? stopHere(thread) : this.#awaitTask({ thread, task, wantsResult: false })
      }
      case 'undo':
        this.#addUndo(thread, statement.block)
        if (!thread.finishing || !this.#isHalted(thread)) return NORMAL
        met.haltsAtUndos++
        return stopsAtStep(thread) ? stopHere(thread) : void this.#schedule(thread, NORMAL)
      case 'bug':
        this.#bugs.add(statement.label)
        return { type: 'throw', error: statement.label }
      case 'throw':
        return { type: 'throw', error: statement.label }
      case 'return':
        return { type: 'return', value: statement.label }
      case 'try':
        return enter(thread, { kind: 'try', statement }, statement.block)
      case 'twice':
        thread.stack.push({ kind: 'block', block: [...statement.block, ...statement.block], next: 0 })
        return NORMAL
      case 'continueAsNew': {
        if (this.#round >= ROUNDS) return NORMAL
        this.#endTry(thread)
        if (stopsAtStep(thread)) return stopHere(thread)
        const [task] = unobservedFailures(this.#main)
        if (task !== undefined) return this.#awaitTask({ thread, task, wantsResult: true })
        if (this.#system.finishesWork && this.#wouldSkipFinally(thread)) throw new Mistake(MISTAKES.restart)
        if (
          this.#isCancelled ||
          this.#isFull ||
          this.#isRestarting ||
          this.#hasUnfinishedSagas ||
          isProtected(this.#main)
        )
          return this.#restartLater(thread)
        for (const wait of this.#waits.splice(0)) this.#cancelChild(wait)
        this.#beginRound(this.#round + 1)
        return undefined
      }
    }
  }

  #addUndo(thread: Thread, block: Block): void {
    const { scope } = thread
    const undo = { block, number: this.#undosAdded++, thread }
    const undos = scope?.undos ?? this.#undos
    undos.push(undo)
    if (scope === undefined) this.#isSaga = true
    if (scope === undefined) this.#first ??= 'undo'
    else scope.first ??= 'undo'
    if ((scope === undefined ? this.#first : scope.first) !== 'undo') return
    thread.freshUndos ??= []
    thread.freshUndos.push(undo)
  }

  #wouldSkipFinally(caller: Thread): boolean {
    if (this.#isCancelled || this.#isFull || (this.#main.completion !== undefined && !this.#main.isDropped))
      return false
    return this.#droppedBy(caller).some(one => {
      const isCaller = one.task === caller.task && lineOf(caller).includes(one)
      return one.stack.some(frame =>
        frame.kind === 'finally'
          ? !isCaller
          : (frame.kind === 'try' || frame.kind === 'catch') && frame.statement.finally,
      )
    })
  }

  #droppedBy(caller: Thread): Thread[] {
    const path = new Set(lineOf(caller))
    const task = [...path].find(one => one.owner) ?? this.#main
    const above = [...path].slice([...path].indexOf(task) + 1)
    const spared = above.findLast(one => this.#isCancelled || this.#isFull || isCleaningUp(one))
    if (spared !== undefined) met.sparedCleanUps++
    return [...dropped(this.#main, path, one => (one === spared ? task : one))]
  }

  #restartLater(caller: Thread): undefined {
    this.#isRestarting = true
    const threads = this.#droppedBy(caller)
    for (const one of threads) {
      if (one.isUnwinding && isCleaningUp(one)) {
        if (!one.finishing) one.failure = one.surfaced
        if (one.failure !== undefined) met.restartsAfterFailedCleanUps++
      }
      if (one.stack.length > 0) one.skipped = { stack: one.stack }
      one.stack = []
      one.isDropped = true
      one.finishing = undefined
    }
    for (const one of threads) {
      if (!one.isStopped) this.#stop(one)
      // A caller that its group has stopped already keeps its place among the other members.
      else if ((one === caller && !this.#ready.includes(one)) || one.wait !== undefined) this.#interrupt(one)
    }
  }

  #awaitTask(wait: TaskWait): undefined {
    const { thread, task, wantsResult } = wait
    const { end } = task
    if (end === undefined) {
      thread.wait = wait
      this.#taskWaits.push(wait)
      return
    }
    task.isObserved = true
    if (end.type !== 'throw' && !wantsResult) this.#schedule(thread, NORMAL)
    else if (end.type === 'stop') this.#schedule(thread, { type: 'throw', error: 'Stopped' })
    else this.#schedule(thread, end.type === 'throw' ? end : { type: 'normal', value: end.value })
  }

  #perform(thread: Thread, operation: Operation): Completion | undefined {
    if (operation.kind !== 'call') this.#endTry(thread)
    if (operation.kind === 'again') throw new Mistake(MISTAKES.again)
    if (operation.kind === 'call')
      return enter(thread, { kind: 'function', block: operation.block }, operation.block)
    if (stopsAtStep(thread)) return stopHere(thread)
    if (operation.kind === 'task')
      return this.#awaitTask({ thread, task: namesIn(thread)[operation.name]!, wantsResult: true })
    if ('of' in operation) {
      const unset = {
        decision: undefined,
        failure: undefined,
        results: new Map(),
        undoing: new Set<Thread>(),
      }
      const group: Group = { ...unset, thread, operation, members: [], ended: new Map(), events: [] }
      thread.wait = group
      for (const one of operation.of.slice(0, operation.concurrency))
        group.members.push(this.#thread(one, group, namesIn(thread)))
      if (operation.kind === 'saga') {
        Object.assign(group.members[0]!, {
          scope: { outer: thread.scope, undos: [] },
          lastEvent: thread.lastEvent,
        })
        this.#continueTurn()
      }
      return undefined
    }
    const wait: Wait = { thread, operation }
    thread.wait = wait
    this.#waits.push(wait)
    if (operation.kind !== 'sleep' && operation.kind !== 'receive') {
      this.#first ??= 'call'
      for (let { scope } = thread; scope !== undefined; scope = scope.outer) scope.first ??= 'call'
      wait.isCovered = thread.freshUndos?.pop() !== undefined
    }
    if (operation.kind === 'activity') {
      wait.input = operation.label === this.#system.changed ? `${operation.label} changed` : operation.label
      this.#inputs.add(wait.input)
      wait.delaysUndo = !operation.isAwaited && this.#undosAdded > 0
    }
    if (operation.kind === 'receive') for (const type of operation.types) thread.task?.types.add(type)
    if (operation.kind === 'callRoot') {
      const { root, messages } = this.#system
      const event = { type: operation.type, number: operation.number }
      messages.push(() => root.takeCall(event, end => this.complete(wait, end)))
    }
    if ('program' in operation) this.#startChild(wait, operation)
    return undefined
  }

  #startChild(wait: Wait, { kind, program }: Extract<Operation, { program: Program }>): void {
    const { messages } = this.#system
    const child = new Actor(this.#system, program, (end, isOfCleanUp) => {
      messages.push(() => this.complete(wait, end, isOfCleanUp))
    })
    wait.child = child
    wait.mayBeUndone = this.#undosAdded > 0
    this.#uses.set(program.name, (this.#uses.get(program.name) ?? 0) + 1)
    const id = `${program.name} ${this.#uses.get(program.name)}`
    const holders = this.#children
    messages.push(() => {
      const holder = kind === 'child' ? holders.get(id) : undefined
      const current = holder && holder.#status === 'ended' && holder.#successor ? holder.#successor : holder
      if (current !== undefined && current.#status === 'active') {
        holders.set(id, current)
        current.#successor = child
        child.#predecessor = current
      } else {
        holders.set(id, child)
        child.start(ROUNDS - 1)
      }
    })
  }

  #cancelChild({ child, operation }: Wait, awaitsAttempts = false): void {
    const isAbandoned = operation.kind === 'start' && operation.cancel === 'abandon'
    if (child !== undefined && !isAbandoned) this.#system.messages.push(() => child.cancel(awaitsAttempts))
  }

  #stop(thread: Thread): void {
    if (thread.isStopped) return
    thread.isStopped = true
    if (thread.completion !== undefined) return
    if (this.#sparesCleanUps && thread.stack.some(({ kind }) => kind === 'finally')) return finish(thread, [])
    if (!this.#sparesCleanUps && this.#holdStop(thread)) return
    for (const frame of thread.stack) frame.isStopped = true
    this.#interrupt(thread)
  }

  #interrupt(thread: Thread): void {
    const { wait, resumed } = thread
    if (wait !== undefined && 'members' in wait) {
      wait.isStopped = true
      return wait.operation.kind === 'shield' ? undefined : this.#decide(wait, { type: 'stop' })
    }
    if (resumed?.type === 'normal') this.#free.push(...(resumed.events ?? []))
    if (thread.kept?.events.length) thread.kept = undefined
    if (resumed?.type === 'throw' && thread.isFailureDue) thread.failure = resumed.error
    this.#taskWaits = this.#taskWaits.filter(other => other !== wait)
    if (wait === undefined || 'task' in wait) return this.#schedule(thread, { type: 'stop' })
    if (wait.isCancelled) return
    if (this.#givesResult(wait)) Object.assign(wait, { givesResult: true, delaysUndo: false })
    if (wait.delaysUndo) {
      wait.isCancelled = true
      return this.#schedule(thread, { type: 'stop' })
    }
    const { operation } = wait
    wait.isCancelled =
      wait.givesResult === true ||
      operation.kind === 'child' ||
      (operation.kind === 'activity' && (operation.isAwaited || wait.mayBeUndone === true)) ||
      (operation.kind === 'start' && operation.cancel === 'wait')
    this.#cancelChild(wait, wait.isCancelled && wait.mayBeUndone)
    if (!wait.isCancelled) this.#resume(wait, { type: 'stop' })
  }

  #decide(group: Group, decision: Completion): void {
    group.decision = decision
    if (decision.type !== 'normal') {
      this.#free.push(...group.events.splice(0))
      for (const [member, result] of group.results)
        if (result.type === 'normal' && result.events?.length) group.results.delete(member)
    }
    for (const member of group.members) {
      if (group.ended.has(member)) continue
      if (group.operation.kind === 'race' && decision.type !== 'stop')
        member.hasLost = this.#system.finishesWork
      this.#stop(member)
    }
  }

  #codeEnded(thread: Thread, given: Completion): void {
    if (thread.owner !== undefined && given.type === 'normal') this.#handOver(thread, given.events)
    if (thread.owner !== undefined && given.type === 'normal' && !thread.hasCode && this.#system.finishesWork)
      for (const event of given.events ?? []) if (!isCall(event)) this.#unread.add(event)
    const { finishing } = thread
    this.#endTry(thread, given.type !== 'throw' && !this.#actsAsSaga(thread))
    const isTooLate = given.type === 'normal' && finishing?.maySucceed?.() === true
    if (isTooLate) met.lateCancellations++
    const keepsError = finishing && (finishing.mayFail || !finishing.replacesError)
    if (keepsError && given.type === 'throw' && given !== THROWN_STOP) thread.failure = given.error
    if (finishing && given.type === 'normal' && !finishing.isThrown && !finishing.dropsResult)
      thread.kept = { value: given.value, events: [], isLate: finishing.isLate }
    const own: Completion = finishing && !isTooLate ? { type: 'stop' } : given
    thread.completion = thread.failure === undefined ? own : { type: 'throw', error: thread.failure }
    if (thread.completion.type === 'throw' && this.#bugs.has(thread.completion.error))
      throw new Mistake(MISTAKES.bug)
    this.#sparesCleanUps = this.#isFull
    const hasReturned =
      thread === this.#main && thread.completion.type === 'normal' && (!thread.isStopped || isTooLate)
    const tasks = thread.tasks.filter(({ end }) => end === undefined)
    if (hasReturned && tasks.length > 0 && this.#system.finishesWork) this.#tasksAtReturn = 'running'
    else for (const task of tasks) this.#stop(task)
    this.#sparesCleanUps = false
    this.#endAfterTasks(thread)
  }

  #endAfterTasks(thread: Thread): void {
    const { completion, tasks } = thread
    if (completion === undefined || tasks.some(({ end }) => end === undefined)) return
    const failure = completion.type === 'throw' ? undefined : tasks.find(isUnobservedFailure)?.end
    const end = failure ?? completion
    if (thread.parent?.operation.kind === 'saga') this.#sagaEnded(thread, thread.parent, end)
    else if (!this.#compensating.delete(thread)) this.#ended(thread, end)
    else if (end.type === 'throw') this.#failedCompensations.push(thread)
  }

  #mainEnded(completion: Completion): void {
    if (this.#undoing !== undefined) {
      const hasFailed = completion.type === 'throw'
      met[hasFailed ? 'failedCompensations' : 'compensations']++
      if (hasFailed) this.#undoing.end = COMPENSATION_FAILED
      this.#undoing.isBusy = false
      return
    }
    if (!this.#isRestarting) return this.#end(completion)
    const hasReturned = completion.type === 'normal' && !this.#main.isReopened
    if (hasReturned) met.restartsAfterResults++
    if (completion.type === 'throw' || hasReturned) this.#ownEnd = completion
    this.#toUnwind.unshift(...this.#skipped.splice(0))
    if (!this.#ownEnd && !this.#isCancelled && !this.#isFull) {
      if (!this.#hasUnfinishedSagas) return this.#beginRound(this.#round + 1)
      met.heldRestarts++
      this.#isRestartHeld = true
      return
    }
    const next = this.#toUnwind.shift()
    if (next === undefined) return this.#end(this.#ownEnd ?? { type: 'stop' })
    const { stack, result } = next.skipped!
    this.#main = Object.assign(this.#thread({ kind: 'sleep' }, undefined, next.names), {
      stack,
      hasCode: true,
      isReopened: true,
    })
    this.#stop(this.#main)
    if (result === undefined) return
    finish(this.#main, finallyBlocksOf(stack))
    this.#schedule(this.#main, result)
  }

  #ended(thread: Thread, completion: Completion): void {
    if (thread.skipped !== undefined) this.#skipped.push(thread)
    if (thread.owner !== undefined) {
      thread.end = completion
      if (completion.type === 'throw') {
        this.#failedTasks.push(thread)
        for (const type of thread.types) thread.owner.task?.types.add(type)
      }
      const waits = this.#taskWaits.filter(({ task }) => task === thread)
      this.#taskWaits = this.#taskWaits.filter(({ task }) => task !== thread)
      for (const wait of waits) this.#awaitTask(wait)
      return this.#endAfterTasks(thread.owner)
    }
    const group = thread.parent
    if (group === undefined) return this.#mainEnded(completion)
    const { kind, of } = group.operation
    group.ended.set(thread, completion)
    if (
      completion.type === 'throw' &&
      group.decision === undefined &&
      (kind === 'race' || kind === 'allSettled')
    )
      thread.hasLost = this.#system.finishesWork
    if (thread.hasLost) this.#undoMember(thread, group, completion)
    if (group.decision === undefined && (completion.type !== 'throw' || kind === 'allSettled'))
      group.results.set(thread, completion)
    if (group.decision !== undefined) {
      if (completion.type === 'throw') group.failure = completion.error
      else if (thread.kept !== undefined) this.#takeLate(group, thread, thread.kept)
      if (completion.type === 'normal') this.#free.push(...(completion.events ?? []))
    } else if (completion.type === 'throw' && kind !== 'allSettled') this.#decide(group, completion)
    else {
      if (completion.type === 'normal') group.events.push(...(completion.events ?? []))
      const first = `b${group.members.indexOf(thread)}`
      if (isBlock(group.operation)) this.#decide(group, { type: 'normal', value: valueIn(completion) })
      else if (kind === 'race')
        this.#decide(group, { type: 'normal', value: { first, value: valueIn(completion) } })
      else if (group.members.length < of.length)
        group.members.push(this.#thread(of[group.members.length]!, group, thread.names))
    }
    this.#endIfIdle(group)
  }

  #takeLate(group: Group, member: Thread, { value, events }: NonNullable<Thread['kept']>): void {
    const hasPlace = group.isStopped && (group.operation.kind !== 'race' || !firstKept(group))
    if (events.length > 0 && !hasPlace) return void this.#free.push(...events)
    group.events.push(...events)
    group.results.set(member, { type: 'normal', value, events })
  }

  /** The code, or else the group around it, gets the result of a shield. An error is one of the clean-up. */
  #endStoppedGroup(group: Group): void {
    const { thread, operation, decision, events, failure } = group
    const result = operation.kind === 'shield' ? decision : markedIfLate(group, lateResultOf(group))
    thread.failure = result?.type === 'throw' ? result.error : (failure ?? thread.failure)
    if (result?.type === 'normal' && thread.stack.length > 0)
      met[operation.kind === 'shield' ? 'shieldResults' : 'joinedShieldResults']++
    const isWhole = !(operation.kind === 'shield' && group.members[0]!.isDropped)
    this.#giveToStopped(thread, result, events, isWhole, failure === undefined)
  }

  /** @param isWhole false for a shield whose code was dropped. @param isClean whether no clean-up within has failed */
  #giveToStopped(
    thread: Thread,
    result: Completion | undefined,
    events: Event[],
    isWhole: boolean,
    isClean: boolean,
  ): void {
    if (result?.type === 'normal' && thread.stack.length > 0) {
      finish(thread, finallyBlocksOf(thread.stack))
      thread.finishing!.isLate = result.isLate
      return this.#schedule(thread, { ...result, events })
    }
    if (thread.skipped && result?.type === 'normal' && isWhole && events.length === 0)
      thread.skipped.result = result
    const isPassedOn = thread.parent !== undefined && !thread.isDropped && isClean
    if (result?.type === 'normal' && isPassedOn)
      thread.kept = { value: result.value, events, isLate: result.isLate }
    else this.#free.push(...events)
    this.#schedule(thread, { type: 'stop' })
  }

  #endGroup(group: Group): void {
    const { thread, operation, members, ended, decision, failure, events } = group
    if (group.isStopped) return this.#endStoppedGroup(group)
    if (failure !== undefined) this.#free.push(...events)
    thread.isFailureDue = failure !== undefined
    if (failure !== undefined) return this.#schedule(thread, { type: 'throw', error: failure })
    if (decision?.type === 'throw') return this.#schedule(thread, decision)
    const ends = members.map(member => ended.get(member)!)
    const results = ends.map(operation.kind === 'all' ? valueIn : settledIn)
    const value = decision ? valueIn(decision) : results
    const hasShieldResult =
      operation.kind === 'shield' || members.some(one => one.kept && ended.get(one)?.type !== 'throw')
    if (hasShieldResult && thread.parent !== undefined && thread.stack.length === 0)
      thread.kept = { value, events }
    this.#schedule(thread, { type: 'normal', value, events })
  }

  #end(given: Completion): void {
    const completion: Completion =
      this.#isFull && given.type !== 'throw' ? { type: 'throw', error: 'InvalidEvent' } : given
    const hasReturned = completion.type !== 'throw' && completion.type !== 'stop'
    if (hasReturned) this.#undos = []
    if (hasReturned ? this.#hasUnfinishedSagas : this.#undosAdded > 0)
      this.#undoing = { end: completion, isBusy: false }
    else this.#close(completion)
  }

  #close(completion: Completion): void {
    if (completion !== COMPENSATION_FAILED) this.#returnUnread()
    this.#waits = []
    this.#status = 'ended'
    const system = this.#system
    system.active.splice(system.active.indexOf(this), 1)
    const status = { normal: 'done', return: 'done', throw: 'error', stop: 'stopped' }[completion.type]
    this.#log(status, completion.type === 'throw' ? completion.error : valueIn(completion))
    this.#log(
      'calls',
      this.view().calls.filter(call => !call.endsWith('pending')),
    )
    this.#log('unreceived', this.view().events)
    this.#report(completion, this.#isCancelled)
    this.#successor?.start(ROUNDS - 1)
  }

  #log(label: string, value: unknown): void {
    this.#system.log.push(`${this.#program.name} ${label} ${JSON.stringify(value)}`)
  }
}

function enter(thread: Thread, frame: Frame, block: Block): Completion {
  thread.stack.push(frame, { kind: 'block', block, next: 0 })
  return NORMAL
}

function finish(thread: Thread, interrupted: Finishing['interrupted']): void {
  const { stack } = thread
  for (const frame of stack) frame.isStopped = false
  const replacesError = stack.some(({ kind }) => kind === 'catch' || kind === 'finally')
  thread.finishing = { interrupted, replacesError }
  thread.isUnwinding = true
}

function stopHere(thread: Thread): Completion {
  thread.finishing = undefined
  thread.surfaced = thread.failure
  for (const frame of thread.stack) frame.isStopped = true
  return { type: 'stop' }
}

function callsIn(stack: Frame[]): Call[] {
  return stack.filter(frame => frame.kind === 'function')
}

/** Outermost first, each with its function and its index in the stack. */
function finallyBlocksOf(stack: Frame[]) {
  return stack.flatMap((frame, index) =>
    frame.kind === 'finally'
      ? { call: callsIn(stack.slice(0, index)).at(-1)!, statement: frame.statement, index }
      : [],
  )
}

function isCleanUp({ interrupted }: Finishing, call: Call, statement: Try): boolean {
  return !interrupted.some(one => one.call === call && one.statement === statement)
}

function firstCleanUp({ stack, finishing }: Thread) {
  return finallyBlocksOf(stack).find(({ call, statement }) => isCleanUp(finishing!, call, statement))
}

/** The length of the stack without the function that a clean-up waits for. */
function depthOfCleanUp(thread: Thread): number | undefined {
  const cleanUp = thread.finishing && firstCleanUp(thread)
  if (cleanUp === undefined) return undefined
  const called = thread.stack.findIndex(({ kind }, index) => kind === 'function' && index > cleanUp.index)
  return called === -1 ? thread.stack.length : called
}

/** The same for a thread that is being unwound. */
function depthOfStoppedCode({ stack }: Thread): number | undefined {
  if (!stack[0]?.isStopped) return undefined
  const called = stack.findIndex(({ kind, isStopped }) => kind === 'function' && !isStopped)
  return called === -1 ? stack.length : called
}

function isCleaningUp({ isStopped, isDropped, completion }: Thread): boolean {
  return isStopped && !isDropped && completion === undefined
}

/** The thread, and then the threads above it. */
function lineOf(thread: Thread): Thread[] {
  const above = thread.owner ?? thread.parent?.thread
  return above === undefined ? [thread] : [thread, ...lineOf(above)]
}

/** Whether it was stopped, and none of its code has run since. */
function isStopping(thread: Thread): boolean {
  return isCleaningUp(thread) && !thread.isUnwinding
}

function hasEndedBadly({ completion }: Thread): boolean {
  return completion?.type === 'throw' || completion?.type === 'stop'
}

/** Whether nothing but an event, or the time limit of one, lets the thread go on. */
function needsEvent(thread: Thread, above: readonly Thread[] = []): boolean {
  const { wait } = thread
  if (wait === undefined) return false
  const needs = (one: Thread) =>
    !one.isStopped &&
    one.completion === undefined &&
    !above.includes(one) &&
    needsEvent(one, [...above, thread])
  if ('task' in wait) return needs(wait.task)
  if (!('members' in wait)) return wait.operation.kind === 'receive' && wait.operation.timeoutMs !== 0
  const running = wait.members.filter(member => !wait.ended.has(member))
  const isTimeLimit = ({ hasCode, wait: own }: Thread) =>
    wait.operation.kind === 'race' &&
    !hasCode &&
    own !== undefined &&
    'operation' in own &&
    own.operation.kind === 'sleep'
  return (
    wait.operation.kind !== 'shield' &&
    running.some(needs) &&
    running.every(one => needs(one) || isTimeLimit(one))
  )
}

function awaits({ wait }: Thread, task: Thread): boolean {
  if (wait === undefined) return false
  if ('members' in wait) return wait.members.some(member => !wait.ended.has(member) && awaits(member, task))
  return 'task' in wait && wait.task === task
}

/** A result, and the results within it. */
function partsOf(value: unknown): unknown[] {
  if (Array.isArray(value)) return value.flatMap(partsOf)
  return typeof value === 'object' && value !== null && 'value' in value ? partsOf(value.value) : [value]
}

function stopsAtStep(thread: Thread): boolean {
  return thread.finishing !== undefined && firstCleanUp(thread) === undefined
}

function isCaughtInCleanUp(thread: Thread): boolean {
  const within = thread.stack.slice(firstCleanUp(thread)!.index)
  return within.some(frame => frame.kind === 'try' && frame.statement.catch !== undefined)
}

/** Only a clean-up may log and reply. */
function stopsAtEffect(thread: Thread): boolean {
  const { finishing, stack } = thread
  if (finishing === undefined || !stopsAtStep(thread) || finishing.maySucceed?.()) return false
  met.thrownStops++
  finishing.isThrown = true
  finishing.replacesError ||= stack.some(frame => frame.kind === 'try' && frame.statement.catch !== undefined)
  return true
}

function firstKept({ results }: Group): Thread | undefined {
  return [...results].find(([member, { type }]) => member.kept !== undefined && type !== 'throw')?.[0]
}

/** What a stopped group ends with, if it has the result of a shield. */
function lateResultOf(group: Group): Completion | undefined {
  const { operation, members, results } = group
  const first = firstKept(group)
  if (first === undefined) return undefined
  if (operation.kind === 'race')
    return {
      type: 'normal',
      value: { first: `b${members.indexOf(first)}`, value: valueIn(results.get(first)!) },
    }
  if (operation.kind === 'all' && results.size < operation.of.length) return undefined
  const ends = operation.of.map((_, index) => results.get(members[index]!) ?? THROWN_STOP)
  return { type: 'normal', value: ends.map(operation.kind === 'all' ? valueIn : settledIn) }
}

/** The result of a stopped group is late unless a shield has a part in it. */
function markedIfLate({ members, ended }: Group, result: Completion | undefined): Completion | undefined {
  const hasShieldResult = members.some(
    one => one.kept && !one.kept.isLate && ended.get(one)?.type !== 'throw',
  )
  return result?.type === 'normal' && !hasShieldResult ? { ...result, isLate: true } : result
}

function isShielded({ parent }: Thread): boolean {
  return parent?.operation.kind === 'saga' ? isShielded(parent.thread) : parent?.operation.kind === 'shield'
}

/** Whether `continueAsNew` leaves the code within it to end by itself. */
function isBlock(operation: Operation | undefined): boolean {
  return operation?.kind === 'shield' || operation?.kind === 'saga'
}

function errorIn({ end }: Thread): string {
  return end?.type === 'throw' ? end.error : ''
}

function namesIn({ stack, names }: Thread): Names {
  return stack.findLast(frame => frame.kind === 'scope')?.names ?? names
}

function isUnobservedFailure({ end, isObserved }: Thread): boolean {
  return end?.type === 'throw' && !isObserved
}

/** The thread's own first, then those of its branches, then those of its running tasks. */
function unobservedFailures(thread: Thread): Thread[] {
  return [...thread.tasks.filter(isUnobservedFailure), ...runningBelow(thread).flatMap(unobservedFailures)]
}

function runningBelow({ tasks, wait }: Thread): Thread[] {
  const branches = wait && 'members' in wait ? wait.members.filter(member => !wait.ended.has(member)) : []
  return [...branches, ...tasks.filter(({ end }) => end === undefined)]
}

/** Whether `continueAsNew` has to wait for something in this thread or below it. */
function isProtected(thread: Thread): boolean {
  const operation = thread.wait && 'operation' in thread.wait ? thread.wait.operation : undefined
  if (isBlock(operation) || (operation?.kind === 'activity' && operation.isAwaited)) return true
  if (isCleaningUp(thread) || thread.isFailureDue) return true
  return thread.owner !== undefined || runningBelow(thread).some(isProtected)
}

/** The threads whose code `continueAsNew` drops. */
function* dropped(from: Thread, path: Set<Thread>, skip: (thread: Thread) => Thread): Iterable<Thread> {
  const thread = skip(from)
  yield thread
  for (const one of runningBelow(thread))
    if (path.has(one) || (one.parent && !isBlock(one.parent.operation) && !one.isStopped))
      yield* dropped(one, path, skip)
}

function valueIn(completion: Completion): unknown {
  return 'value' in completion ? completion.value : undefined
}

function settledIn(completion: Completion): unknown {
  if (completion.type === 'throw') return { status: 'rejected', reason: completion.error }
  return { status: 'fulfilled', value: valueIn(completion) }
}
