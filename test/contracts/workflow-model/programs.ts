/** Workflows as data: generated from a seed, and printed as the source of a generator function. */
import type { Random } from '#test/simulation/random.ts'

export type Block = readonly Statement[]
export type Cancel = 'wait' | 'request' | 'abandon'
export type Answer = 'reply' | 'reject' | undefined

export type Operation =
  /** `isAwaited`: with `onStop: 'wait'`. `isInline`: written with `step`. */
  | { kind: 'activity'; label: string; isAwaited: boolean; isInline?: boolean }
  | { kind: 'sleep' }
  /** A call to the first actor, by `calls`. */
  | { kind: 'callRoot'; type: string; number: number }
  /** With `skips` it leaves the events whose number has that remainder by 3. `isDated`: its time is given as `until`. */
  | { kind: 'receive'; types: string[]; timeoutMs: number | undefined; skips?: number; isDated?: boolean }
  | { kind: 'task'; name: string }
  /** A step that a `keep` has yielded before. */
  | { kind: 'again'; name: string }
  | { kind: 'child'; program: Program }
  | { kind: 'start'; program: Program; cancel: Cancel }
  /** The call of a generator function of the workflow's own. */
  | { kind: 'call'; block: Block }
  | { kind: 'all' | 'allSettled' | 'race' | 'shield' | 'saga'; of: Operation[]; concurrency: number }

export type Statement =
  /**
   * Logs its label with the result of the operation. With `answer` that is a `receive`, and the label is the reply or
   * error. With `isSilent` it logs nothing.
   */
  | { kind: 'await'; label: string; operation: Operation; answer: Answer; isSilent?: boolean }
  /** Begins a task, whose name is visible in the block. */
  | { kind: 'begin'; name: string; operation: Operation; block: Block }
  /** Awaits a step that it keeps under a name, which is visible in the block. */
  | { kind: 'keep'; name: string; first: Extract<Statement, { kind: 'await' }>; block: Block }
  | { kind: 'stop'; name: string; isAwaited: boolean }
  | { kind: 'throw' | 'return'; label: string }
  | { kind: 'try'; label: string; block: Block; catch: Block | undefined; finally: Block | undefined }
  /** Throws a `TypeError`. If its label is odd, that is the cause of another error. */
  | { kind: 'bug'; label: string }
  | { kind: 'undo'; block: Block }
  | { kind: 'twice'; block: Block }
  /** Does nothing from round `ROUNDS` on. */
  | { kind: 'continueAsNew' }

/** Its input is the number of its round. */
export interface Program {
  name: string
  block: Block
  children: Program[]
}

export const EVENT_TYPES = ['A', 'B', 'C']
export const ROUNDS = 2

interface Scope {
  program: Program
  depth: number
  /** The names of the visible tasks. */
  tasks: readonly string[]
  /** The names of the visible steps that were yielded already. */
  kept: readonly string[]
  /** The `finally` blocks around it in the same function. */
  finallyDepth: number
  /** Whether a `try` block with a `catch`, or a `finally` block that may return, could take an error from here. */
  isCaught: boolean
  /**
   * An error that a `finally` block throws before any step cannot be kept from a `catch` block around it in the same
   * function. Other tests cover that; here such an error comes after a step.
   */
  throwsLate: boolean
  /** A compensation or a saga must not call `continueAsNew`. */
  forbidsRestart?: boolean
}

/** @param mayCall whether it may use `calls`, `where`, `until`, `step`, `saga` and `undo`, which earlier formats lack */
export function generateProgram(random: Random, mayCall = true): Program {
  let labels = 0
  const label = (kind: string) => `${kind}${++labels}`
  const hasReturns = random.chance(0.2)
  const hasTasks = random.chance(0.5)
  const hasManyShields = random.chance(0.3)
  const hasCalls = random.chance(0.3) && mayCall
  const hasRepeats = random.chance(0.2)
  const hasLateRestarts = !hasRepeats && random.chance(0.3)
  const hasUndos = mayCall && random.chance(0.5)
  const hasSagas = hasUndos && random.chance(0.7)
  const hasBugs = mayCall && random.chance(0.25)

  function program(depth: number): Program {
    const made: Program = {
      name: label('w'),
      block: [],
      children: [],
    }
    made.block = block(
      { program: made, depth, tasks: [], kept: [], finallyDepth: 0, isCaught: hasReturns, throwsLate: false },
      3,
    )
    if (hasSagas && random.chance(0.3)) made.block = [...made.block, { kind: 'continueAsNew' }]
    if (hasLateRestarts && random.chance(0.4)) {
      const restart = guarded(
        [awaiting({ kind: 'receive', types: ['NEVER'], timeoutMs: undefined })],
        [{ kind: 'continueAsNew' }],
      )
      made.block = [
        { kind: 'begin', name: label('t'), operation: { kind: 'call', block: [restart] }, block: made.block },
      ]
    }
    if (random.chance(0.75)) return made
    const scope = {
      program: made,
      depth: 1,
      tasks: [],
      kept: [],
      finallyDepth: 0,
      isCaught: true,
      throwsLate: false,
    }
    made.block = [{ kind: 'begin', name: label('t'), operation: handler(scope), block: made.block }]
    return made
  }

  function block(scope: Scope, lengthMax = 2): Block {
    const inner = { ...scope, depth: scope.depth - 1 }
    const statements = Array.from({ length: random.between(1, lengthMax) }, () => statement(inner))
    if (hasUndos && scope.depth > 0 && random.chance(0.4)) {
      const own = {
        ...branchOf(scope),
        depth: Math.min(2, inner.depth),
        tasks: [],
        kept: [],
        forbidsRestart: true,
      }
      statements.splice(random.between(0, statements.length - 1), 0, { kind: 'undo', block: block(own) })
    }
    return statements
  }

  function statement(scope: Scope): Statement {
    if (scope.tasks.length > 0 && random.chance(0.15))
      return { kind: 'stop', name: random.pick(scope.tasks), isAwaited: random.chance(0.5) }
    if (scope.depth > 0 && hasTasks && random.chance(0.25)) {
      const name = label('t')
      const begun = random.chance(0.3) ? handler(branchOf(scope)) : operation(branchOf(scope))
      return {
        kind: 'begin',
        name,
        operation: begun,
        block: block({ ...scope, tasks: [...scope.tasks, name] }, 3),
      }
    }
    if (scope.depth > 0 && hasLateRestarts && !scope.forbidsRestart && random.chance(0.3))
      return lateRestart(scope)
    if (scope.depth > 0 && hasRepeats && random.chance(0.25)) return keepStatement(scope)
    if (scope.depth > 0 && random.chance(0.4)) return tryStatement(scope)
    if (scope.depth > 0 && random.chance(0.08)) return { kind: 'twice', block: block(scope) }
    if (!scope.forbidsRestart && random.chance(0.04)) return { kind: 'continueAsNew' }
    if (hasReturns && scope.finallyDepth < 2 && random.chance(0.1))
      return { kind: 'return', label: label('r') }
    if (!random.chance(hasBugs ? 0.12 : 0.07)) return awaiting(operation(scope))
    const thrown: Statement = { kind: hasBugs && random.chance(0.6) ? 'bug' : 'throw', label: label('e') }
    return scope.throwsLate
      ? awaiting({ kind: 'call', block: [awaiting({ kind: 'sleep' }), thrown] })
      : thrown
  }

  /** Receives events and works on them, which may fail, also before the first one. */
  function handler(scope: Scope): Operation {
    const types = [...new Set([random.pick(EVENT_TYPES), random.pick(EVENT_TYPES)])]
    const received = awaiting(receiving(types, undefined))
    const work = awaiting({ kind: 'activity', label: label('a'), isAwaited: false })
    const first = random.chance(0.3) ? [work, received] : [received, work]
    return { kind: 'call', block: [{ kind: 'twice', block: [...first, ...block(scope, 1)] }] }
  }

  function guarded(first: Block, last: Block): Statement {
    return { kind: 'try', label: label('try'), block: first, catch: undefined, finally: last }
  }

  /** A clean-up that may fail, and a `continueAsNew` in the next one, in a task or in another branch. */
  function lateRestart(scope: Scope): Statement {
    const work = () => awaiting({ kind: 'activity', label: label('a'), isAwaited: false })
    const race = (...of: Operation[]) => awaiting({ kind: 'race', of, concurrency: of.length })
    const restart: Operation = { kind: 'call', block: [work(), { kind: 'continueAsNew' }] }
    const cleaning = guarded(block(scope, 1), [work()])
    switch (random.pick(['finally', 'join', 'task', 'shielded task', 'branch'] as const)) {
      case 'finally':
        return guarded([cleaning], [{ kind: 'continueAsNew' }])
      case 'join':
        return guarded([cleaning], [race(restart, { kind: 'sleep' })])
      case 'task':
        return { kind: 'begin', name: label('t'), operation: restart, block: [guarded([cleaning], [work()])] }
      case 'shielded task':
        return {
          kind: 'begin',
          name: label('t'),
          operation: { kind: 'shield', of: [restart], concurrency: 1 },
          block: [cleaning],
        }
      case 'branch':
        return race(restart, race({ kind: 'call', block: [cleaning] }, { kind: 'sleep' }).operation)
    }
  }

  /** A task may be yielded again, and that a generator function's call is cannot always be detected. */
  function keepStatement(scope: Scope): Statement {
    const first = awaiting(operation(scope))
    if (first.operation.kind === 'call' || first.operation.kind === 'task') return first
    const name = label('k')
    return { kind: 'keep', name, first, block: block({ ...scope, kept: [...scope.kept, name] }, 3) }
  }

  function awaiting(operation: Operation): Extract<Statement, { kind: 'await' }> {
    return {
      kind: 'await',
      label: label(operation.kind),
      operation,
      answer:
        operation.kind === 'receive'
          ? random.pick<Answer>(['reply', 'reply', 'reject', undefined])
          : undefined,
    }
  }

  function tryStatement(scope: Scope): Statement {
    const hasCatch = random.chance(0.5)
    const cleanUp = {
      ...scope,
      finallyDepth: scope.finallyDepth + 1,
      throwsLate: scope.throwsLate || scope.isCaught,
    }
    return {
      kind: 'try',
      label: label('try'),
      block: block({ ...scope, isCaught: scope.isCaught || hasCatch }),
      catch: hasCatch ? block(scope, 1) : undefined,
      finally: !hasCatch || random.chance(0.4) ? block(cleanUp) : undefined,
    }
  }

  /** Most begin with a compensation that is one call, which an operator can retry. Half of them have their error caught. */
  function saga(scope: Scope): Operation {
    const work = () => awaiting({ kind: 'activity', label: label('a'), isAwaited: false, isInline: true })
    const first: Block = random.chance(0.7) ? [{ kind: 'undo', block: [work()] }, work()] : []
    const rest = block({ ...branchOf(scope), depth: scope.depth, forbidsRestart: true })
    const made: Operation = {
      kind: 'saga',
      of: [{ kind: 'call', block: [...first, ...rest] }],
      concurrency: 1,
    }
    return random.chance(0.5) ? made : { kind: 'allSettled', of: [made], concurrency: 1 }
  }

  function operation(scope: Scope): Operation {
    if (hasSagas && scope.depth >= 0 && random.chance(0.35)) return saga(scope)
    if (hasManyShields && random.chance(0.3))
      return { kind: 'shield', of: [operation(branchOf(scope))], concurrency: 1 }
    if (scope.depth > 0 && random.chance(0.6)) return nested(scope)
    if (scope.tasks.length > 0 && random.chance(0.25)) return { kind: 'task', name: random.pick(scope.tasks) }
    if (scope.kept.length > 0 && random.chance(0.3)) return { kind: 'again', name: random.pick(scope.kept) }
    if (hasCalls && random.chance(0.3))
      return { kind: 'callRoot', type: random.pick(EVENT_TYPES), number: 1_001 + 2 * labels++ }
    if (random.chance(0.4))
      return {
        kind: 'activity',
        label: label('a'),
        isAwaited: random.chance(0.3),
        isInline: mayCall && random.chance(0.4),
      }
    if (random.chance(0.25)) return { kind: 'sleep' }
    const types = [...new Set([random.pick(EVENT_TYPES), random.pick(EVENT_TYPES)])]
    return receiving(types, random.pick([undefined, undefined, 0, 50]))
  }

  function receiving(types: string[], timeoutMs: number | undefined): Operation {
    const receive = { kind: 'receive', types, timeoutMs } as const
    if (!mayCall || labels % 5 > 1) return receive
    return { ...receive, skips: labels % 3, isDated: timeoutMs !== undefined && labels % 2 === 0 }
  }

  function branchOf(scope: Scope): Scope {
    return { ...scope, finallyDepth: 0, isCaught: hasReturns, depth: scope.depth - 1, throwsLate: false }
  }

  function nested(scope: Scope): Operation {
    const called = { ...scope, finallyDepth: 0, isCaught: hasReturns }
    if (random.chance(0.4)) return { kind: 'call', block: block(called) }
    if (random.chance(0.25)) {
      const child = program(scope.depth)
      scope.program.children.push(child)
      if (random.chance(0.6)) return { kind: 'child', program: child }
      return {
        kind: 'start',
        program: child,
        cancel: random.pick<Cancel>(['wait', 'wait', 'request', 'abandon']),
      }
    }
    const branch = branchOf(scope)
    if (random.chance(0.2)) return { kind: 'shield', of: [operation(branch)], concurrency: 1 }
    const of = Array.from({ length: random.between(2, 3) }, () => operation(branch))
    const kind = random.pick(['race', 'race', 'all', 'allSettled'] as const)
    return { kind, of, concurrency: kind === 'race' ? of.length : random.between(1, 4) }
  }

  return program(random.between(3, 5))
}

/**
 * The source of `run`, which needs `step`, `saga` and `undo` in its scope. It logs by `emit`. The input of an activity has its label and the value that was logged last.
 * @param changed the label of the activity whose input a deploy has changed
 */
export function sourceOf({ block }: Program, changed?: string): string {
  return `function* (steps, round) {
const { work, awaitedWork, begin, shield, reply, reject, sleep, receive, all, allSettled, race, continueAsNew, emit } = steps
let last
const inputOf = label => ({ label: label === '${changed}' ? label + ' changed' : label, last })
const log = (label, value) => emit({ type: 'LOG', label, value: JSON.stringify(last = value, (_, one) => (one instanceof Error ? (one.code === 'FailedByOperator' ? one.message : (one.code ?? one.message)) : one)) })
const answers = { reply, reject: (event, label) => reject(event, new Error(label)) }
const answering = (how, label, event) => (event && answers[how](event, label), event)
const newKey = () => crypto.randomUUID()
${printBlock(block)}
}`
}

export function hasThrow(block: Block): boolean {
  return printBlock(block).includes('throw ')
}

function printBlock(block: Block): string {
  return block.map(printStatement).join('\n')
}

function printStatement(statement: Statement): string {
  switch (statement.kind) {
    case 'await': {
      const { label, operation, answer } = statement
      const result = `yield* ${printOperation(operation)}`
      if (statement.isSilent) return result
      return `log('${label}', ${answer ? `answering('${answer}', '${label}', ${result})` : result})`
    }
    case 'begin':
      return `{\nconst ${statement.name} = yield* begin(${printOperation(statement.operation)})\n${printBlock(statement.block)}\n}`
    case 'keep': {
      const { name, first, block } = statement
      const awaited: Statement = { ...first, operation: { kind: 'again', name } }
      return `{\nconst ${name} = ${printOperation(first.operation)}\n${printBlock([awaited, ...block])}\n}`
    }
    case 'stop':
      return `${statement.isAwaited ? 'yield* ' : ''}${statement.name}.stop()`
    case 'throw':
      return `throw new Error('${statement.label}')`
    case 'bug':
      return /[13579]$/.test(statement.label)
        ? `throw new Error('${statement.label}', { cause: new TypeError('${statement.label}') })`
        : `throw new TypeError('${statement.label}')`
    case 'undo':
      return `yield* undo(function* () {\n${printBlock(statement.block)}\n})`
    case 'return':
      return `return '${statement.label}'`
    case 'twice':
      return `for (const _ of [1, 2]) {\n${printBlock(statement.block)}\n}`
    case 'continueAsNew':
      return `if (round < ${ROUNDS}) yield* continueAsNew(round + 1)`
    case 'try': {
      const { label, block, catch: caught, finally: last } = statement
      const handler = caught && ` catch (error) {\nlog('${label}', error)\n${printBlock(caught)}\n}`
      return `try {\n${printBlock(block)}\n}${handler ?? ''}${last ? ` finally {\n${printBlock(last)}\n}` : ''}`
    }
  }
}

function printOperation(operation: Operation): string {
  switch (operation.kind) {
    case 'activity':
      if (operation.isInline)
        return `step('inline', () => {}, { input: inputOf('${operation.label}')${operation.isAwaited ? ", onStop: 'wait'" : ''} })`
      return `${operation.isAwaited ? 'awaitedWork' : 'work'}(inputOf('${operation.label}'))`
    case 'task':
    case 'again':
      return operation.name
    case 'shield':
    case 'saga':
      return `${operation.kind}(${printOperation(operation.of[0]!)})`
    case 'callRoot':
      return `steps.callRoot({ key: 'root', event: { type: '${operation.type}', number: ${operation.number} } })`
    case 'sleep':
      return 'sleep(100)'
    case 'receive': {
      const { types, timeoutMs, skips, isDated } = operation
      // A step of a join may begin later than it was made, so a date in the future is a distant one.
      const time = isDated ? `until: new Date(Date.now() + ${timeoutMs}e9)` : `timeoutMs: ${timeoutMs}`
      const where = skips === undefined ? '' : `, where: event => event.number % 3 !== ${skips}`
      return `receive(${JSON.stringify(types)}, { ${time}${where} })`
    }
    case 'child':
      return `steps.${operation.program.name}(${ROUNDS - 1})`
    case 'start':
      return `steps.start_${operation.program.name}({ key: newKey(), input: ${ROUNDS - 1}, cancel: '${operation.cancel}' })`
    case 'call':
      return `(function* () {\n${printBlock(operation.block)}\n})()`
    case 'race':
      return `race({ ${operation.of.map((one, index) => `b${index}: ${printOperation(one)}`).join(', ')} })`
    default:
      return `${operation.kind}([${operation.of.map(printOperation).join(', ')}], { concurrency: ${operation.concurrency} })`
  }
}
