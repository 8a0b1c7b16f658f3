/**
 * What workflows must do, by an interpreter with explicit stacks. It shares no code with the product and uses no
 * generators.
 */
import { type Block, type Operation, type Program, ROUNDS, type Statement } from './programs.js'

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
  /** From now on the code gives the activity with that label another input. */
  deploy(changed: string): void
}

/** The last line of a log. The step that has it takes no effect, and no actor is looked at afterwards. */
export const MISTAKES = { again: 'mistake: a step was yielded again', input: 'mistake: an input has changed' }

class Mistake extends Error {}

export interface ActorView {
  name: string
  /** The labels in the inputs of those in progress, in the order in which they began. */
  activities: unknown[]
  timers: number
  /** The numbers of the events that no code has received. */
  events: number[]
  /** `number status reply` of each call, by number. */
  calls: string[]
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
  | { type: 'normal' | 'return'; value: unknown; events?: Event[] }
  | { type: 'throw'; error: string }
  | { type: 'stop' }

type Frame = { isStopped?: boolean } & (
  | { kind: 'block'; block: Block; next: number }
  | { kind: 'log'; label: string; replies: boolean }
  | { kind: 'begun'; statement: Extract<Statement, { kind: 'begin' }>; task: Thread }
  | { kind: 'scope'; names: Names }
  | { kind: 'function' }
  | { kind: 'try' | 'catch'; statement: Extract<Statement, { kind: 'try' }> }
  | { kind: 'finally'; after: Completion }
)

/** The visible tasks. */
type Names = Readonly<Record<string, Thread>>

interface Thread {
  stack: Frame[]
  /** What it begins with in its first turn. */
  first: Operation | undefined
  /** What it continues with in its next turn. */
  resumed: Completion | undefined
  wait: Wait | Group | TaskWait | undefined
  isStopped: boolean
  /** The error of a clean-up, which comes out when the thread ends. */
  failure: string | undefined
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
}

interface Group {
  thread: Thread
  operation: Extract<Operation, { of: Operation[] }>
  members: Thread[]
  ended: Map<Thread, Completion>
  decision: Completion | undefined
  failure: string | undefined
  events: Event[]
}

const NORMAL: Completion = { type: 'normal', value: undefined }

export class ReferenceSystem implements System {
  readonly active: Actor[] = []
  readonly messages: (() => void)[] = []
  log: string[] = []
  /** The length of the log when the present step began. */
  committed = 0
  changed: string | undefined
  readonly #root: Actor

  constructor(program: Program) {
    this.#root = new Actor(this, program, () => {})
    this.#handle(() => this.#root.start(0))
  }

  actors(): ActorView[] {
    return this.active.map(actor => actor.view())
  }

  takeLog(): string[] {
    return this.log.splice(0)
  }

  send(actor: number, event: Event): void {
    this.#handle(() => this.active[actor]!.take(event))
  }

  finish(actor: number, activity: number, outcome: { output: string } | { error: string }): void {
    const target = this.active[actor]!
    const completion: Completion =
      'error' in outcome ? { type: 'throw', error: outcome.error } : { type: 'normal', value: outcome.output }
    this.#handle(() => target.complete(target.activities[activity]!, completion))
  }

  fire(actor: number, timer: number): void {
    const target = this.active[actor]!
    this.#handle(() => target.complete(target.timers[timer]!, NORMAL))
  }

  cancel(): void {
    this.#handle(() => this.#root.cancel())
  }

  deploy(changed: string): void {
    this.changed = changed
  }

  #handle(first: () => void): void {
    try {
      for (let next: (() => void) | undefined = first; next !== undefined; next = this.messages.shift()) {
        this.committed = this.log.length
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
  #isCancelled = false
  #ready: Thread[] = []
  #waits: Wait[] = []
  #taskWaits: TaskWait[] = []
  /** Tasks that are stopped at the end of the present turn. */
  #toStop: Thread[] = []
  readonly #calls = new Map<Event, string>()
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
    this.#run()
  }

  complete(wait: Wait, completion: Completion, isOfCleanUp = false): void {
    if (!this.#waits.includes(wait)) return
    this.#assertSameInputs()
    if (wait.isCancelled && isOfCleanUp && completion.type === 'throw') wait.thread.failure = completion.error
    this.#resume(wait, wait.isCancelled ? { type: 'stop' } : completion)
    this.#run()
  }

  cancel(): void {
    if (this.#status === 'new') {
      this.#predecessor!.#successor = undefined
      this.#status = 'ended'
      this.#report({ type: 'stop' }, false)
    }
    if (this.#status !== 'active') return
    this.#assertSameInputs()
    this.#isCancelled = true
    this.#stop(this.#main)
    this.#run()
  }

  #assertSameInputs(): void {
    if (this.#inputs.has(this.#system.changed)) throw new Mistake(MISTAKES.input)
  }

  #beginRound(round: number): void {
    this.#inputs = new Set()
    this.#round = round
    this.#isRestarting = false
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
      names,
      first,
      parent,
      isStopped: false,
      isFailureDue: false,
    }
    this.#ready.push(thread)
    return thread
  }

  /** Threads take turns until all wait. Then the oldest event is received, or else a `receive` without a wait ends. */
  #run(): void {
    while (this.#status === 'active') {
      const thread = this.#ready.shift()
      if (thread !== undefined) this.#turn(thread)
      else if (!this.#deliver()) return
      if (this.#status === 'active')
        for (const task of this.#toStop.splice(0)) if (!task.end) this.#stop(task)
    }
  }

  #deliver(): boolean {
    const receives = this.#waits.flatMap(wait =>
      wait.operation.kind === 'receive' ? { wait, ...wait.operation } : [],
    )
    for (const event of this.#free.toSorted((one, other) => one.number - other.number)) {
      const receiver = receives.find(({ types }) => types.includes(event.type))
      if (receiver === undefined) continue
      this.#free = this.#free.filter(other => other !== event)
      this.#resume(receiver.wait, { type: 'normal', value: event, events: [event] })
      return true
    }
    const poll = receives.find(({ timeoutMs }) => timeoutMs === 0)
    if (poll !== undefined) this.#resume(poll.wait, NORMAL)
    return poll !== undefined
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
    thread.first = thread.resumed = undefined
    thread.isFailureDue = false
    let completion = resumed ?? this.#perform(thread, first!)
    while (completion !== undefined) {
      const frame = thread.stack.pop()
      if (frame === undefined) return this.#codeEnded(thread, completion)
      completion = this.#leave(thread, frame, completion)
    }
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
        for (const event of completion.events ?? []) this.#unreceived.delete(event)
        if (frame.replies && this.#calls.has(completion.value as Event))
          this.#calls.set(completion.value as Event, `replied ${frame.label}`)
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
        if (completion.type !== 'return') return completion
        return frame.isStopped && thread.stack.length > 0
          ? { type: 'stop' }
          : { ...completion, type: 'normal' }
      case 'finally':
        return completion.type === 'normal' ? frame.after : completion
      default: {
        const { statement } = frame
        if (frame.kind === 'try' && completion.type === 'throw' && statement.catch !== undefined) {
          this.#log(statement.label, completion.error)
          return enter(thread, { kind: 'catch', statement }, statement.catch)
        }
        return statement.finally
          ? enter(thread, { kind: 'finally', after: completion }, statement.finally)
          : completion
      }
    }
  }

  #execute(thread: Thread, statement: Statement): Completion | undefined {
    switch (statement.kind) {
      case 'await':
        thread.stack.push({ kind: 'log', label: statement.label, replies: statement.replies })
        return this.#perform(thread, statement.operation)
      case 'begin': {
        const task = this.#thread(statement.operation, undefined, namesIn(thread))
        task.owner = thread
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
        return statement.isAwaited ? this.#awaitTask({ thread, task, wantsResult: false }) : NORMAL
      }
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
        const [task] = unobservedFailures(this.#main)
        if (task !== undefined) return this.#awaitTask({ thread, task, wantsResult: true })
        if (this.#isRestarting || isProtected(this.#main)) return this.#restartLater(thread)
        for (const wait of this.#waits.splice(0)) this.#cancelChild(wait)
        if (this.#main.isStopped) this.#end({ type: 'stop' })
        else this.#beginRound(this.#round + 1)
        return undefined
      }
    }
  }

  #restartLater(caller: Thread): undefined {
    this.#isRestarting = true
    const path = new Set<Thread>()
    for (let one: Thread | undefined = caller; one; one = one.owner ?? one.parent?.thread) path.add(one)
    const threads = [...dropped(this.#main, path)]
    for (const one of threads) {
      one.stack = []
      const isDue = one.resumed?.type === 'stop'
      if (one.isStopped && !isDue && !(one.wait && 'isCancelled' in one.wait)) one.failure = undefined
    }
    for (const one of threads) {
      if (!one.isStopped) this.#stop(one)
      else if (one === caller || one.wait !== undefined) this.#interrupt(one)
      else if (one.resumed?.type === 'throw' || one.resumed?.type === 'normal') one.resumed = { type: 'stop' }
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
    if (operation.kind === 'again') throw new Mistake(MISTAKES.again)
    if (operation.kind === 'call') return enter(thread, { kind: 'function' }, operation.block)
    if (operation.kind === 'task')
      return this.#awaitTask({ thread, task: namesIn(thread)[operation.name]!, wantsResult: true })
    if ('of' in operation) {
      const unset = { decision: undefined, failure: undefined }
      const group: Group = { ...unset, thread, operation, members: [], ended: new Map(), events: [] }
      thread.wait = group
      for (const one of operation.of.slice(0, operation.concurrency))
        group.members.push(this.#thread(one, group, namesIn(thread)))
      return undefined
    }
    const wait: Wait = { thread, operation }
    thread.wait = wait
    this.#waits.push(wait)
    if (operation.kind === 'activity') {
      wait.input = operation.label === this.#system.changed ? `${operation.label} changed` : operation.label
      this.#inputs.add(wait.input)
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

  #cancelChild({ child, operation }: Wait): void {
    const isAbandoned = operation.kind === 'start' && operation.cancel === 'abandon'
    if (child !== undefined && !isAbandoned) this.#system.messages.push(() => child.cancel())
  }

  #stop(thread: Thread): void {
    if (thread.isStopped) return
    thread.isStopped = true
    if (thread.completion !== undefined) return
    for (const frame of thread.stack) frame.isStopped = true
    this.#interrupt(thread)
  }

  #interrupt(thread: Thread): void {
    const { wait, resumed } = thread
    if (wait !== undefined && 'members' in wait) return this.#decide(wait, { type: 'stop' })
    if (resumed?.type === 'normal') this.#free.push(...(resumed.events ?? []))
    if (resumed?.type === 'throw' && thread.isFailureDue) thread.failure = resumed.error
    this.#taskWaits = this.#taskWaits.filter(other => other !== wait)
    if (wait === undefined || 'task' in wait) return this.#schedule(thread, { type: 'stop' })
    if (wait.isCancelled) return
    const { operation } = wait
    this.#cancelChild(wait)
    wait.isCancelled =
      operation.kind === 'child' ||
      (operation.kind === 'activity' && operation.isAwaited) ||
      (operation.kind === 'start' && operation.cancel === 'wait')
    if (!wait.isCancelled) this.#resume(wait, { type: 'stop' })
  }

  #decide(group: Group, decision: Completion): void {
    group.decision = decision
    if (decision.type !== 'normal') this.#free.push(...group.events.splice(0))
    if (group.operation.kind === 'shield') return
    for (const member of group.members) if (!group.ended.has(member)) this.#stop(member)
  }

  #codeEnded(thread: Thread, given: Completion): void {
    if (thread.owner !== undefined && given.type === 'normal')
      for (const event of given.events ?? []) this.#unreceived.delete(event)
    thread.completion = thread.failure === undefined ? given : { type: 'throw', error: thread.failure }
    for (const task of thread.tasks) if (task.end === undefined) this.#stop(task)
    this.#endAfterTasks(thread)
  }

  #endAfterTasks(thread: Thread): void {
    const { completion, tasks } = thread
    if (completion === undefined || tasks.some(({ end }) => end === undefined)) return
    const failure = completion.type === 'throw' ? undefined : tasks.find(isUnobservedFailure)?.end
    this.#ended(thread, failure ?? completion)
  }

  #ended(thread: Thread, completion: Completion): void {
    if (thread.owner !== undefined) {
      thread.end = completion
      const waits = this.#taskWaits.filter(({ task }) => task === thread)
      this.#taskWaits = this.#taskWaits.filter(({ task }) => task !== thread)
      for (const wait of waits) this.#awaitTask(wait)
      return this.#endAfterTasks(thread.owner)
    }
    const group = thread.parent
    if (group === undefined) {
      if (!this.#isRestarting || completion.type === 'throw') return this.#end(completion)
      return this.#isCancelled ? this.#end({ type: 'stop' }) : this.#beginRound(this.#round + 1)
    }
    const { kind, of } = group.operation
    group.ended.set(thread, completion)
    if (group.decision !== undefined) {
      if (completion.type === 'throw') group.failure = completion.error
      if (completion.type === 'normal') this.#free.push(...(completion.events ?? []))
    } else if (completion.type === 'throw' && kind !== 'allSettled') this.#decide(group, completion)
    else {
      if (completion.type === 'normal') group.events.push(...(completion.events ?? []))
      const first = `b${group.members.indexOf(thread)}`
      if (kind === 'shield') this.#decide(group, { type: 'normal', value: valueIn(completion) })
      else if (kind === 'race')
        this.#decide(group, { type: 'normal', value: { first, value: valueIn(completion) } })
      else if (group.members.length < of.length)
        group.members.push(this.#thread(of[group.members.length]!, group, thread.names))
    }
    if (group.ended.size === group.members.length) this.#endGroup(group)
  }

  #endGroup({ thread, operation, members, ended, decision, failure, events }: Group): void {
    if (failure !== undefined) this.#free.push(...events)
    if (decision?.type === 'stop') {
      thread.failure = failure
      return this.#schedule(thread, decision)
    }
    thread.isFailureDue = failure !== undefined
    if (failure !== undefined) return this.#schedule(thread, { type: 'throw', error: failure })
    if (decision?.type === 'throw') return this.#schedule(thread, decision)
    const ends = members.map(member => ended.get(member)!)
    const results = ends.map(operation.kind === 'all' ? valueIn : settledIn)
    this.#schedule(thread, { type: 'normal', value: decision ? valueIn(decision) : results, events })
  }

  #end(completion: Completion): void {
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
  if (operation?.kind === 'shield' || (operation?.kind === 'activity' && operation.isAwaited)) return true
  return thread.owner !== undefined || runningBelow(thread).some(isProtected)
}

/** The threads whose code `continueAsNew` drops. */
function* dropped(thread: Thread, path: Set<Thread>): Iterable<Thread> {
  yield thread
  for (const one of runningBelow(thread))
    if (path.has(one) || (one.parent && one.parent.operation.kind !== 'shield' && !one.isStopped))
      yield* dropped(one, path)
}

function valueIn(completion: Completion): unknown {
  return 'value' in completion ? completion.value : undefined
}

function settledIn(completion: Completion): unknown {
  if (completion.type === 'throw') return { status: 'rejected', reason: completion.error }
  return { status: 'fulfilled', value: valueIn(completion) }
}
