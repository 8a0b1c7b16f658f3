/**
 * Checks the names in an object of options. A misspelled name, or the name that another library uses for the option, is
 * refused with a suggestion. Any other unknown name gets one warning, because programs pass objects that hold more than
 * options.
 */

import { InvalidOptionError, SetupError } from '../errors/errors.ts'
import { nearMiss, plainName } from '../util/similar-names.ts'

/** Receives warnings. Without one they go to `process.emitWarning`. */
export interface WarningLogger {
  warn(fields: object, message: string): void
}

type NameOf<Options> = Options extends unknown ? keyof Options & string : never

/**
 * Every name of `Options`, so that the compiler finds one that is missing. The value is `true` for a plain option, and
 * the nested names for an option that has options of its own.
 */
export type Names<Options> = { readonly [Name in NameOf<Options>]: true | OptionNames<never> }

export interface NameRules {
  /** What happens to an unknown name that resembles no option. Default: `warn`. */
  readonly others?: 'warn' | 'refuse'
  /** Further names that are refused, each with what to do instead. */
  readonly refused?: Readonly<Record<string, string>>
  /** Names that get the warning, however much they resemble an option, each with what to do instead. */
  readonly ignored?: Readonly<Record<string, string>>
  /** Names that work but are not in the public type. They are never suggested. */
  readonly unlisted?: readonly string[]
}

export class OptionNames<Options> {
  readonly names: readonly string[]
  readonly #subject: string
  readonly #known: Map<string, true | OptionNames<never>>
  readonly #rules: NameRules

  /** @param subject what takes the options, as messages name it: `send`, `cluster`. */
  constructor(subject: string, names: NoInfer<Names<Options>>, rules: NameRules = {}) {
    this.names = Object.keys(names)
    this.#subject = subject
    this.#known = new Map(Object.entries(names))
    for (const name of rules.unlisted ?? []) this.#known.set(name, true)
    this.#rules = rules
  }

  /** The same options under another subject. */
  named(subject: string): OptionNames<Options> {
    const names = Object.fromEntries(this.names.map(name => [name, this.#known.get(name)]))
    return new OptionNames<Options>(subject, names as Names<Options>, this.#rules)
  }

  /** For a definition, a runtime, a client or a worker. @throws SetupError `InvalidDefinition` */
  assertForSetup(options: unknown, logger?: WarningLogger): void {
    const problem = this.problem(options, logger)
    if (problem !== undefined) throw new SetupError('InvalidDefinition', problem.message, problem.details)
  }

  /** For a call that concerns an actor or a type. @throws PerdureError `InvalidEvent` */
  assertForCall(options: unknown, actorId: string, logger?: WarningLogger): void {
    const problem = this.problem(options, logger)
    if (problem !== undefined) throw new InvalidOptionError(actorId, problem.message, problem.details)
  }

  /** Returns why the options must be refused, or undefined. It warns of unknown names that are not refused. */
  problem(options: unknown, logger?: WarningLogger): OptionProblem | undefined {
    if (options === undefined || options === null) return undefined
    if (typeof options !== 'object' || Array.isArray(options)) return this.#notAnObject(options)
    for (const name in options) {
      const known = this.#known.get(name)
      if (known === true) continue
      const problem =
        known === undefined
          ? this.#unknown(name, options, logger)
          : known.#within((options as Record<string, unknown>)[name], logger)
      if (problem !== undefined) return problem
    }
    return undefined
  }

  /**
   * Returns the option that an unknown name stands for, or a path such as `retry.attempts` for a nested option. The
   * name may be a peer's name, which is what another library calls the option (`PEER_NAMES`), or else a misspelling.
   */
  meant(name: string, options: object = {}): string | undefined {
    const missed = nearMiss(name, this.names)
    return peerNamesFor(name, options).find(path => this.#has(path.split('.'))) ?? missed
  }

  #has([name, ...rest]: readonly string[]): boolean {
    const known = this.#known.get(name!)
    if (known === undefined || !this.names.includes(name!)) return false
    return rest.length === 0 || (known !== true && known.#has(rest))
  }

  /** Checks the value of a nested option, or the items of a list. Values of other types are left to the option's own check. */
  #within(value: unknown, logger: WarningLogger | undefined): OptionProblem | undefined {
    if (!Array.isArray(value)) return typeof value === 'object' ? this.problem(value, logger) : undefined
    for (const item of value) {
      const problem = this.#within(item, logger)
      if (problem !== undefined) return problem
    }
    return undefined
  }

  /**
   * Refuses an unknown name by returning a problem, or warns of it once. The first rule that applies decides:
   * 1. A name in `ignored` skips the next two rules.
   * 2. A name in `refused` is refused with its advice.
   * 3. A name that stands for an option (see `meant`) is refused with that suggestion.
   * 4. Any other name is refused if `others` is `refuse`, and otherwise gets a warning.
   */
  #unknown(name: string, options: object, logger: WarningLogger | undefined): OptionProblem | undefined {
    const { others = 'warn', refused, ignored } = this.#rules
    const option = name.slice(0, NAME_CHARS_MAX)
    const unknownOption = `${this.#subject} has no option '${option}'`
    // The caller has passed a signal in place of `{ signal }`, and `name` is a property of the signal.
    if (options instanceof AbortSignal) return this.#notAnObject(options)
    const advice = adviceIn(ignored, name)
    if (advice === undefined) {
      const instead = adviceIn(refused, name)
      if (instead !== undefined) return { message: `${unknownOption}: ${instead}`, details: { option } }
      // A name that has already had its warning misspells no option, so the costly search is not repeated. A peer's
      // name is checked each time, since whether it is refused can depend on the other options (see `LABELS`).
      const isHarmless = hasWarned(unknownOption, logger) && peerNamesFor(option, options).length === 0
      const meant = isHarmless ? undefined : this.meant(option, options)
      const listed = others === 'refuse' ? `${this.#expected()}; ` : ''
      if (meant !== undefined)
        return { message: `${unknownOption}: ${listed}did you mean '${meant}'?`, details: { option, meant } }
    }
    if (others === 'refuse') return { message: `${unknownOption}: ${this.#expected()}`, details: { option } }
    if (!hasWarned(unknownOption, logger))
      warnOnce(
        unknownOption,
        `${unknownOption}, so it is ignored: ${advice ?? this.#expected()}`,
        { option },
        logger,
        'options',
      )
    return undefined
  }

  #expected(): string {
    return this.names.length === 0 ? 'it takes no options' : `expected one of ${this.names.join(', ')}`
  }

  #notAnObject(found: unknown): OptionProblem {
    const description =
      found instanceof AbortSignal
        ? 'an AbortSignal'
        : Array.isArray(found)
          ? 'an array'
          : `a ${typeof found}`
    return {
      message: `${this.#subject} expects its options as an object { ${this.names.join(', ')} }, found ${description}`,
      details: { found: description },
    }
  }
}

/** `; did you mean 'name'?` for a message that refuses an unknown name; empty if it resembles none. */
export function suggestion(unknown: string, names: readonly string[]): string {
  const meant = peerNamesFor(unknown, {}).find(name => names.includes(name)) ?? nearMiss(unknown, names)
  return meant === undefined ? '' : `; did you mean '${meant}'?`
}

export interface OptionProblem {
  readonly message: string
  readonly details: Readonly<Record<string, unknown>>
}

function adviceIn(table: NameRules['refused'], name: string): string | undefined {
  return table !== undefined && Object.hasOwn(table, name) ? table[name] : undefined
}

/** Names may come from data, so their length and the number of warnings are bounded. */
const NAME_CHARS_MAX = 100
const WARNINGS_MAX = 256

/** Each topic has its own bound, so that a flood of one hides no other. */
const TOPICS = {
  options: topicWith('further unknown options are ignored without a warning'),
  queries: topicWith('further warnings about queries are not logged'),
  results: topicWith('further results that cannot be stored are not logged'),
  usage: topicWith('further warnings of this kind are not logged'),
}

/** `lastWords` is appended to the last warning that the topic's bound allows. `warned` has the keys by logger. */
function topicWith(lastWords: string): { lastWords: string; warned: WeakMap<WarningLogger, Set<string>> } {
  return { lastWords, warned: new WeakMap() }
}

const processWarnings: WarningLogger = {
  warn: (_fields, message) =>
    typeof process === 'object' && typeof process.emitWarning === 'function'
      ? process.emitWarning(message, { type: 'PerdureWarning', code: 'PERDURE_OPTION' })
      : // biome-ignore lint/suspicious/noConsole: a browser has nothing else
        console.warn(message),
}

function hasWarned(key: string, logger = processWarnings): boolean {
  return TOPICS.options.warned.get(logger)?.has(key) === true
}

/** Warns once for each key and logger. */
export function warnOnce(
  key: string,
  message: string,
  fields: object,
  logger = processWarnings,
  topic: 'options' | 'queries' | 'results' | 'usage' = 'usage',
): void {
  const { warned, lastWords } = TOPICS[topic]
  const keys = warned.get(logger) ?? new Set()
  warned.set(logger, keys)
  if (keys.has(key) || keys.size >= WARNINGS_MAX) return
  keys.add(key)
  const last = keys.size === WARNINGS_MAX ? `; ${lastWords}` : ''
  logger.warn(fields, `${message}${last}`)
}

/**
 * For each option, its names in Temporal, BullMQ, Restate, Inngest, DBOS, p-retry, XState, cron schedulers and NATS clients. A
 * name counts only in a function that has the option. Where a name is listed twice, the earlier option is suggested first.
 * It has no call or spread, so that bundlers can drop it from the browser's client.
 */
const PEER_NAMES: Readonly<Record<string, string | Readonly<Record<string, string>>>> = {
  // Calls.
  id: 'idempotencyKey idempotencyId idempotency dedupeKey dedupKey dedupeId dedupId deduplicationId deduplicationKey deduplication jobId requestId messageId msgId updateId eventId commandId workflowId',
  delayMs: 'startDelay startAfter after afterMs runAt sendAt deliverAt delayUntil',
  timeoutMs: 'deadline deadlineMs waitMs ttl maxWait maxWaitMs',
  signal: 'abortSignal abort abortController cancelSignal cancellationSignal',
  start: 'input args startWith startInput signalWithStart',
  until: 'waitFor waitUntil waitForStage',
  atSeq: 'seq at toSeq asOf sequence startStep',
  toSeq: 'seq to atSeq sequence eventId workflowTaskFinishEventId startStep',
  afterSeq: 'after seq from fromSeq since sinceSeq offset cursor',
  after: 'afterSeq afterId from since lastEventId offset cursor',
  at: 'time timestamp ts',
  limit: 'pageSize take first max maxResults',
  orderBy: 'sort sortBy order',
  where: 'filter attributes searchAttributes query',
  status: 'executionStatus',
  version: 'applicationVersion appVersion buildId',
  input: 'args data payload params inputSchema',
  cancel: 'parentClosePolicy cancellationType',
  // Activities and consumers.
  attemptMs: 'timeout timeoutMs startToCloseTimeout attemptTimeout inactivityTimeout abortTimeout',
  overallMs: 'scheduleToCloseTimeout maxRetryTime maxRetryDuration maxDuration totalTimeout deadline',
  heartbeatMs: 'heartbeatTimeout',
  retry: 'retryPolicy retryOptions retriesAllowed backoff',
  // This is not an option. Its entries are the options that may be nested in `retry` (see the function `inRetry`).
  inRetry: {
    attempts: 'attempts retries maxAttempts maximumAttempts maxRetries maxRetryAttempts retryLimit tries',
    initialMs:
      'initialMs initialInterval initialRetryInterval initialDelay minTimeout intervalSeconds retryDelay delay backoff',
    factor:
      'factor backoffCoefficient backoffRate backoffFactor retryIntervalFactor exponentiationFactor multiplier',
    maxMs: 'maxMs maximumInterval maxInterval maxRetryInterval maxTimeout maxDelay',
    nonRetryable: 'nonRetryable nonRetryableErrorTypes nonRetryableErrors nonRetriable shouldRetry',
  },
  once: 'atMostOnce',
  queue: 'taskQueue queueName',
  queues: 'taskQueue taskQueues queueName',
  concurrency:
    'parallel parallelism limit maxConcurrency maxConcurrent concurrencyLimit workerConcurrency maxConcurrentActivityTaskExecutions',
  perSecond: 'limiter rateLimit rate throttle maxActivitiesPerSecond maxTaskQueueActivitiesPerSecond',
  limitKey: 'concurrencyKey fairnessKey',
  priority: 'priorityKey',
  leaseMs: 'lockDuration visibilityTimeout ackWait',
  from: 'fromBeginning deliverPolicy startFrom offset',
  events: 'types eventTypes topics filter eventSchemas',
  // Definitions.
  type: 'name id workflowType',
  run: 'handler execute fn',
  machine: 'logic',
  actors: 'activities workflows workflowsPath services functions machines definitions',
  schemas: 'validate',
  selectors: 'queries',
  attributes: 'searchAttributes',
  retainMs: 'retention retentionMs ttl ttlMs removeOnComplete workflowRetention',
  keep: 'journalRetention',
  cancelEvent: 'cancelOn',
  reopen: 'workflowIdReusePolicy idReusePolicy',
  // Agents.
  instructions: 'system systemPrompt',
  stopWhen: 'maxSteps maxTurns',
  maxOutputTokens: 'maxTokens',
  // Schedules.
  cron: 'pattern crontab cronExpression cronExpressions cronSchedule cronTime spec scheduleExpression',
  timeZone: 'tz zone timeZoneName scheduleExpressionTimezone',
  overlap: 'overlapPolicy concurrencyPolicy protect noOverlap waitForCompletion maxActiveRuns',
  missed:
    'catchup catchupWindow startingDeadlineSeconds misfireInstruction misfirePolicy recoverMissedExecutions',
  // Runtimes, clients and workers.
  path: 'dir directory dataDir dataDirectory dataPath dbPath database filename',
  servers: 'url urls address connection natsUrl',
  name: 'namespace prefix clusterName',
  'cluster.servers': 'servers connection natsUrl',
  cluster: 'nats',
  logger: 'log logging',
  tracing: 'tracer trace telemetry otel',
  metrics: 'prometheus',
  inspect: 'inspector',
  onFailed: 'onError onFailure',
  user: 'username',
  password: 'pass',
  credentialsFile: 'creds credsFile credentials',
  nkeySeed: 'nkey seed',
  caFile: 'ca',
  certFile: 'cert',
  keyFile: 'key',
  tls: 'ssl',
  member: 'identity memberName nodeId',
  graceMs: 'shutdownGraceTime',
  now: 'startTime',
  last: 'limit',
  inputSchema: 'schema parameters',
  shards: 'partitions numHistoryShards',
  replicas: 'numReplicas replicationFactor',
  activities: 'mocks stubs',
}

/** Lists each option of `retry` twice: under its own name, and as the path `retry.<name>`. */
function inRetry(names: Readonly<Record<string, string>>): Record<string, string> {
  const nested = Object.entries(names).map(([option, peers]) => [`retry.${option}`, peers])
  return { ...names, ...Object.fromEntries(nested) }
}

/**
 * Names that a program may well pass as labels of its own. They count as a peer's name only if the option is missing.
 */
const LABELS = ['name', 'id']

let optionsByPeer: Map<string, string[]> | undefined

/** The options that a peer's name may stand for, the most likely first. */
export function peerNamesFor(name: string, given: object): readonly string[] {
  optionsByPeer ??= inverted()
  const options = optionsByPeer.get(plainName(name)) ?? []
  return LABELS.includes(name) ? options.filter(option => !(option in given)) : options
}

/** Turns `PEER_NAMES` around: for each peer's name, without case and separators, the options that it may mean. */
function inverted(): Map<string, string[]> {
  const options = new Map<string, string[]>()
  const entries = Object.entries(PEER_NAMES).flatMap(([option, peers]) =>
    Object.entries(typeof peers === 'string' ? { [option]: peers } : inRetry(peers)),
  )
  for (const [option, peers] of entries)
    for (const peer of peers.split(' ').map(plainName))
      options.set(peer, [...(options.get(peer) ?? []), option])
  return options
}
