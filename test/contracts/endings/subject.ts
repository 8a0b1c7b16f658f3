/**
 * The workflow that the table of endings ends in every way. When its ending comes, it has received one call and not replied, another
 * call and an event are in its mailbox, and an attempt runs within a `try` block, in the only slot there is.
 */
import {
  type ActivityArguments,
  activity,
  defineWorkflow,
  type RuntimeOptions,
  type Step,
} from '#runtime/index.ts'

/** Where the attempt runs, and what the code does when it gets `GO`. */
export type Shape =
  | 'run'
  | 'run that returns'
  | 'run that restarts'
  | 'run that waits'
  | 'shield in a run that restarts'
  | 'shield'
  | 'race'
  | 'all'
  | 'branch'
  | 'task'
  | 'task before its receive'
  | 'subtask'
  | 'awaited task'
  | 'stopped task'
  | 'task of a run that returns'
  | 'task of a run that restarts'
  | 'task that restarts'
  | 'loop'
  | 'next run'

type Incoming = { type: 'ASK' } | { type: 'LATER' } | { type: 'NOTE' } | { type: 'GO' }
type AttemptEnd = 'returns' | 'throws' | 'throws and is retried' | 'hands off'

export class Subject {
  /** How each attempt of `work` has ended. */
  readonly attempts: string[] = []
  readonly reports: string[] = []
  cleanUps = 0
  /** Interceptors that have begun and not ended. */
  interceptors = 0
  /** Set while an attempt runs. */
  running: { readonly token: string; end(how: AttemptEnd): void } | undefined

  readonly hooks: Pick<RuntimeOptions, 'aroundActivity' | 'onActorError' | 'logger'> = {
    logger: { warn() {}, error() {} },
    onActorError: ({ kind }) => void this.reports.push(kind),
    aroundActivity: async (_, next) => {
      this.interceptors++
      try {
        return await next()
      } finally {
        this.interceptors--
      }
    },
  }

  readonly #actors = {
    work: activity((call: ActivityArguments<string>) => this.#attempt(call), {
      concurrency: 1,
      attemptMs: '1h',
      overallMs: '1d',
      retry: { attempts: 2, initialMs: 0, nonRetryable: ['TypeError'] },
    }),
    release: activity(async () => void this.cleanUps++),
    load: activity(async () => 'x'.repeat(2_000)),
  }

  /** Ends only if the slot is free. */
  readonly probe = defineWorkflow({
    type: 'probe',
    actors: this.#actors,
    *run({ work }) {
      yield* work('probe')
    },
  })

  definition(options: object = {}) {
    return defineWorkflow({
      type: 'subject',
      version: '1',
      types: { events: {} as Incoming },
      actors: this.#actors,
      ...options,
      *run(
        { work, release, load, receive, reply, sleep, shield, race, all, begin, continueAsNew },
        shape: Shape,
      ) {
        let asked: Incoming | undefined
        function* part(): Step<void> {
          try {
            if (shape !== 'task before its receive') asked ??= yield* receive('ASK')
            yield* shape === 'shield' ? shield(work('held')) : work('held')
            if (shape === 'run that waits') yield* receive('GO')
          } finally {
            yield* release()
          }
          if (shape === 'task that restarts') yield* continueAsNew('next run')
        }
        function* onGo(): Step<void> {
          yield* receive('GO')
          while (shape === 'loop') yield* load()
          if (shape.endsWith('restarts')) yield* continueAsNew('next run')
          if (shape === 'all') throw new Error('another branch failed')
        }
        function* caught(step: Step<unknown>): Step<void> {
          try {
            yield* step
          } catch {
            // The run goes on.
          }
        }

        function* delegate(): Step<void> {
          asked = yield* receive('ASK')
          yield* begin(part)
          yield* sleep('1000d')
        }

        if (shape.includes('task')) {
          const task = yield* begin(shape === 'subtask' ? delegate : part)
          yield* shape === 'awaited task' ? caught(all([task])) : onGo()
          // A reply in the step of the task's failure would still count.
          if (shape === 'awaited task') yield* load()
          if (shape === 'stopped task') yield* task.stop()
        } else if (shape === 'race') yield* race({ part: part(), other: onGo() })
        else if (shape === 'all') yield* caught(all([part(), onGo()]))
        else if (shape === 'branch') yield* caught(all([part()]))
        else if (shape === 'loop') yield* all([part(), onGo()])
        else if (shape === 'shield in a run that restarts') yield* all([shield(part), onGo()])
        else if (shape === 'run that restarts') {
          yield* race({ part: part(), go: receive('GO') })
          yield* continueAsNew('next run')
        } else if (shape !== 'next run') yield* part()
        if (shape.endsWith('returns')) return

        reply(yield* receive('LATER'))
        if (asked !== undefined) reply(asked)
        yield* receive('NOTE')
      },
    })
  }

  async #attempt({ input, signal, token, elsewhere }: ActivityArguments<string>): Promise<void> {
    if (input === 'probe') return
    const how = await new Promise<AttemptEnd | 'is aborted'>(end => {
      this.running = { token, end }
      signal.addEventListener('abort', () => end('is aborted'))
    })
    if (this.running?.token === token) this.running = undefined
    this.attempts.push(how)
    if (how === 'is aborted') throw signal.reason
    if (how === 'throws') throw new TypeError('it broke')
    if (how === 'throws and is retried') throw new Error('it broke')
    if (how === 'hands off') return elsewhere()
  }
}
