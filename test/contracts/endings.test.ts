/**
 * The table of endings: for each way in which a run, a branch, a task or an attempt ends, what becomes of everything that depends on
 * it. No clock gets near a caller's timeout, so a caller that is forgotten fails its row.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { ProblemsReply } from '#actors/contract/problems.ts'
import { type Client, createRuntime, type PerdureError } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, historyOf } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { faultTestLimits, NEVER_MS, testLimits } from '#test/support/timeouts.ts'
import { ended, until } from '#test/support/until.ts'
import { type Shape, Subject } from './endings/subject.ts'

type Handle = ReturnType<typeof handleOf>

/** What a row can do. */
interface Scene {
  readonly handle: Handle
  readonly client: Client
  /** Waits until the running workflow is listed in Problems. */
  listed(): Promise<unknown>
  /** Resolves when both callers have their answers. */
  readonly answers: Promise<unknown>
  /** Ends the running attempt, or the next one. Resolves with its token. */
  attempt(how: Parameters<NonNullable<Subject['running']>['end']>[0]): Promise<string>
  /** Waits until that many attempts have ended. */
  attemptsEnded(count: number): Promise<unknown>
  go(): Promise<unknown>
  advance(ms: number): Promise<unknown>
  /** Stops the runtime that owns the directory, or lets another one take it. */
  stop(graceMs: number): Promise<unknown>
  takeOver(): Promise<unknown>
}

interface Ending {
  readonly shape: Shape
  /** What the newest version of the definition has. */
  readonly upgrade?: object
  readonly isOnDirectory?: true
  end(scene: Scene): Promise<unknown>
}

const by = (shape: Shape, end: Ending['end'], more: Partial<Ending> = {}): Ending => ({ shape, end, ...more })
const inTurn =
  (...steps: Ending['end'][]): Ending['end'] =>
  async scene => {
    for (const step of steps) await step(scene)
  }
const returns: Ending['end'] = scene => scene.attempt('returns')
const throws: Ending['end'] = scene => scene.attempt('throws')
const go: Ending['end'] = scene => scene.go()
const cancel: Ending['end'] = ({ handle }) => handle.cancel('a test')
const answered: Ending['end'] = ({ answers }) => ended(answers)
const listed: Ending['end'] = scene => scene.listed()
const aborted: Ending['end'] = scene => scene.attemptsEnded(1)

const ENDINGS = {
  'run: result': by('run that returns', returns),
  'run: error': by('run', throws),
  'run: cancel': by('run', cancel),
  'run: cancel in a shield': by('shield', inTurn(cancel, returns)),
  'run: terminate': by('run', ({ handle }) => handle.terminate('a test')),
  'run: continueAsNew': by('run that restarts', go),
  'run: cancel in continueAsNew': by('shield in a run that restarts', inTurn(go, cancel, returns)),
  'run: error in continueAsNew': by('shield in a run that restarts', inTurn(go, throws)),
  'run: upgrade by replay': by(
    'run',
    inTurn(({ handle }) => handle.upgrade(), returns),
    { upgrade: {} },
  ),
  'run: upgrade by migrate': by(
    'run that waits',
    inTurn(returns, ({ handle }) => handle.upgrade()),
    {
      upgrade: { migrate: () => 'next run' },
    },
  ),
  'run: reset': by(
    'run',
    inTurn(
      ({ handle }) => handle.reset({ toSeq: 1, reason: 'a test', rerun: true }),
      answered,
      ({ handle }) => handle.terminate('it waits for a new call'),
    ),
  ),
  'run: full record, dropped': by(
    'loop',
    inTurn(go, listed, ({ handle }) => handle.release({ drop: true })),
  ),
  'branch: result': by('branch', returns),
  'branch: error': by('branch', throws),
  'branch: lost race': by('race', go),
  'branch: failed all': by('all', go),
  'task: result': by('awaited task', returns),
  'task: error': by('task', throws),
  'task: error before receive': by('task before its receive', inTurn(throws, listed, go)),
  'task: error of a subtask': by('subtask', inTurn(throws, listed, go)),
  'task: error, then cancel': by('task before its receive', inTurn(throws, listed, cancel)),
  'task: awaited error': by('awaited task', throws),
  'task: stop': by('stopped task', go),
  'task: end of its run': by('task of a run that returns', inTurn(go, returns)),
  'task: cancel': by('task', cancel),
  'task: continueAsNew': by('task of a run that restarts', go),
  'task: own continueAsNew': by('task that restarts', returns),
  'attempt: result': by('run', returns),
  'attempt: error': by(
    'run',
    inTurn(scene => scene.attempt('throws and is retried'), returns),
  ),
  'attempt: time limit': by(
    'run',
    inTurn(scene => scene.advance(3_600_001), returns),
  ),
  'attempt: hand-off': by('run', async ({ attempt, client }) =>
    client.attempt(await attempt('hands off')).complete(undefined),
  ),
  'attempt: stop of the runtime': by(
    'run',
    inTurn(scene => scene.stop(0), aborted, returns),
    { isOnDirectory: true },
  ),
  'attempt: stop with grace': by('run', scene => Promise.all([scene.stop(NEVER_MS), returns(scene)]), {
    isOnDirectory: true,
  }),
  'attempt: takeover': by(
    'run',
    inTurn(scene => scene.takeOver(), returns),
    { isOnDirectory: true },
  ),
  'attempt: takeover and stop': by(
    'run',
    inTurn(
      scene => scene.takeOver(),
      scene => scene.stop(0),
      aborted,
      returns,
    ),
    { isOnDirectory: true },
  ),
} satisfies Record<string, Ending>

const TABLE = `
  ending                       | status  | finally | received call | call in mailbox | event in mailbox | attempts                       | interceptors | slot | problems          | reports
  run: result                  | done    | runs    | NotHandled    | NotHandled      | unreceived       | returns                        | ended        | free | deadLetter        | deadLetter
  run: error                   | error   | runs    | failed        | failed          | unreceived       | throws                         | ended        | free | failed            | activity, actor
  run: cancel                  | stopped | runs    | canceled      | canceled        | unreceived       | is aborted                     | ended        | free | deadLetter        | deadLetter
  run: cancel in a shield      | stopped | runs    | canceled      | canceled        | unreceived       | returns                        | ended        | free | deadLetter        | deadLetter
  run: terminate               | stopped | skipped | terminated    | terminated      | unreceived       | is aborted                     | ended        | free | none              | none
  run: continueAsNew           | done    | runs    | NotHandled    | reply           | received         | is aborted                     | ended        | free | none              | none
  run: cancel in continueAsNew | stopped | runs    | canceled      | canceled        | unreceived       | returns                        | ended        | free | deadLetter        | deadLetter
  run: error in continueAsNew  | error   | runs    | failed        | failed          | unreceived       | throws                         | ended        | free | failed            | activity, actor
  run: upgrade by replay       | done    | runs    | reply         | reply           | received         | returns                        | ended        | free | none              | none
  run: upgrade by migrate      | done    | skipped | NotHandled    | reply           | received         | returns                        | ended        | free | none              | none
  run: reset                   | stopped | skipped | NotHandled    | NotHandled      | undone           | is aborted                     | ended        | free | none              | none
  run: full record, dropped    | error   | runs    | failed        | failed          | unreceived       | is aborted                     | ended        | free | suspended, then failed | actor, suspended
  branch: result               | done    | runs    | reply         | reply           | received         | returns                        | ended        | free | none              | none
  branch: error                | done    | runs    | reply         | reply           | received         | throws                         | ended        | free | none              | activity
  branch: lost race            | done    | runs    | reply         | reply           | received         | is aborted                     | ended        | free | none              | none
  branch: failed all           | done    | runs    | reply         | reply           | received         | is aborted                     | ended        | free | none              | none
  task: result                 | done    | runs    | reply         | reply           | received         | returns                        | ended        | free | none              | none
  task: error                  | error   | runs    | failed        | failed          | unreceived       | throws                         | ended        | free | failed            | activity, actor, task
  task: error before receive   | error   | runs    | failed        | reply           | received         | throws                         | ended        | free | task, then failed | activity, actor, task
  task: error of a subtask     | error   | runs    | reply         | reply           | received         | throws                         | ended        | free | task, then failed | activity, actor, task
  task: error, then cancel     | error   | runs    | failed        | failed          | unreceived       | throws                         | ended        | free | task, then failed | activity, actor, task
  task: awaited error          | done    | runs    | rejected      | reply           | received         | throws                         | ended        | free | none              | activity
  task: stop                   | done    | runs    | reply         | reply           | received         | is aborted                     | ended        | free | none              | none
  task: end of its run         | done    | runs    | NotHandled    | NotHandled      | unreceived       | returns                        | ended        | free | deadLetter        | deadLetter
  task: cancel                 | stopped | runs    | canceled      | canceled        | unreceived       | is aborted                     | ended        | free | deadLetter        | deadLetter
  task: continueAsNew          | done    | runs    | NotHandled    | reply           | received         | is aborted                     | ended        | free | none              | none
  task: own continueAsNew      | done    | runs    | NotHandled    | reply           | received         | returns                        | ended        | free | none              | none
  attempt: result              | done    | runs    | reply         | reply           | received         | returns                        | ended        | free | none              | none
  attempt: error               | done    | runs    | reply         | reply           | received         | throws and is retried, returns | ended        | free | none              | attempt
  attempt: time limit          | done    | runs    | reply         | reply           | received         | is aborted, returns            | ended        | free | none              | attempt
  attempt: hand-off            | done    | runs    | reply         | reply           | received         | hands off                      | ended        | free | none              | none
  attempt: stop of the runtime | done    | runs    | reply         | reply           | received         | is aborted, returns            | ended        | free | none              | none
  attempt: stop with grace     | done    | runs    | reply         | reply           | received         | returns                        | ended        | free | none              | none
  attempt: takeover            | done    | runs    | reply         | reply           | received         | returns                        | ended        | free | none              | none
  attempt: takeover and stop   | done    | runs    | reply         | reply           | received         | is aborted, returns            | ended        | free | none              | none
`

const [columns = [], ...rows] = TABLE.trim()
  .split('\n')
  .map(line => line.split('|').map(cell => cell.trim()))
const named = (cells: readonly string[] = []) =>
  Object.fromEntries(columns.map((column, index) => [column, cells[index]]))

for (const [name, ending] of Object.entries<Ending>(ENDINGS))
  test(name, async t => {
    assert.deepEqual(
      named([name, ...(await cellsOf(t, ending))]),
      named(rows.find(([first]) => first === name)),
    )
  })

function handleOf(client: Client, definition: ReturnType<Subject['definition']>) {
  return client.actor(definition, 's')
}

async function cellsOf(t: TestContext, ending: Ending): Promise<string[]> {
  const subject = new Subject()
  const { client, handle, check, ...host } = await (ending.isOnDirectory ? onDirectory : inVirtualTime)(
    t,
    subject,
    ending,
  )
  const call = (type: 'ASK' | 'LATER') =>
    handle.call({ type }, { timeoutMs: '30d' }).then(() => 'reply', errorCell)
  const answers = Promise.all([call('ASK'), call('LATER')])
  await handle.send({ type: 'NOTE' })
  await until(() => subject.running)

  const problems: string[] = []
  await ending.end({
    ...host,
    client,
    handle,
    answers,
    listed: async () => problems.push(await until(() => problemsCell(client))),
    go: () => handle.send({ type: 'GO' }),
    attemptsEnded: count => until(() => subject.attempts.length >= count || undefined),
    async attempt(how) {
      const { token, end } = await until(() => subject.running)
      end(how)
      return token
    },
  })

  const callers = await ended(answers)
  await ended(handle.output().catch(() => {}))
  const probe = client.actor(subject.probe, 'p')
  await probe.start()
  const slot = await ended(probe.output().then(() => 'free'))
  const interceptors = await until(() => (subject.interceptors === 0 ? 'ended' : undefined))
  const isUnreceived = (await historyOf(handle)).some(({ unreceived }) =>
    unreceived?.some(({ type }) => type === 'NOTE'),
  )
  const { status } = (await handle.getSnapshot())!
  check()
  return [
    status,
    ['skipped', 'runs'][subject.cleanUps] ?? `runs ${subject.cleanUps} times`,
    ...callers,
    isUnreceived ? 'unreceived' : status === 'stopped' ? 'undone' : 'received',
    subject.attempts.join(', '),
    interceptors,
    slot,
    [...problems, (await problemsCell(client)) ?? 'none'].join(', then '),
    subject.reports.toSorted().join(', ') || 'none',
  ]
}

async function problemsCell(client: Client): Promise<string | undefined> {
  const response = await client.fetch(new Request('http://localhost/problems'))
  const { problems } = (await response.json()) as ProblemsReply
  return problems.map(({ kind, activity }) => (activity === '(task)' ? 'task' : kind)).join(', ') || undefined
}

/** With the error or reason that the caller learns. */
function errorCell({ code, details = {}, cause }: PerdureError): string {
  const { rejected, cancelled, terminated } = details
  const why =
    cause === undefined
      ? cancelled
        ? 'canceled'
        : terminated && 'terminated'
      : rejected
        ? 'rejected'
        : 'failed'
  return why ? `${why}` : code
}

const unsupported = () => Promise.reject(new Error('this row needs the other kind of runtime'))
const limits = { ...testLimits, ...faultTestLimits, activitiesRunningMax: 1, recordBytesMax: 32_768 }

async function inVirtualTime(t: TestContext, subject: Subject, { shape, upgrade }: Ending) {
  const first = subject.definition()
  const definition = upgrade ? subject.definition({ ...upgrade, version: '2', previous: [first] }) : first
  const client = new VirtualTimeRuntime({
    ...subject.hooks,
    actors: [definition, subject.probe],
    limits: shape === 'loop' ? { ...limits, activitiesRunningMax: 2 } : limits,
    activityWaitMs: 20,
  })
  t.after(() => client.stop())
  await client.engine.service.submit({
    kind: 'start',
    commandId: 's',
    target: 'subject/s',
    input: shape,
    version: '1',
  })
  return {
    client,
    handle: handleOf(client, definition),
    advance: (ms: number) => client.advance(ms),
    stop: unsupported,
    takeOver: unsupported,
    check: () => void assertReplays(client),
  }
}

/** The callers use a second runtime, which becomes the owner when the first one stops. */
async function onDirectory(t: TestContext, subject: Subject, { shape }: Ending) {
  const { path, remove } = temporaryDirectory()
  const definition = subject.definition()
  const runtimes: { stop(): Promise<unknown> }[] = []
  const open = async (ifHeld: 'share' | 'take') => {
    const runtime = await createRuntime({
      authorize: () => true,
      ...subject.hooks,
      actors: [definition, subject.probe],
      limits,
      path,
      ifHeld,
    })
    runtimes.push(runtime)
    return runtime
  }
  t.after(async () => {
    await Promise.all(runtimes.map(runtime => runtime.stop()))
    remove()
  })
  const owner = await open('share')
  const client = await open('share')
  const handle = handleOf(client, definition)
  await handle.start(shape)
  return {
    client,
    handle,
    advance: unsupported,
    stop: (graceMs: number) => owner.stop({ graceMs }),
    takeOver: () => open('take'),
    check() {},
  }
}
