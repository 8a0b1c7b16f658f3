/**
 * What Temporal, BullMQ, Restate, Inngest, DBOS, p-retry, XState, cron schedulers and the clients of NATS call the options
 * of Perdure. A name counts only in a function that has the option it stands for.
 */

import { plainName } from './similar-names.js'

/** For each option, its names elsewhere. Where a name is listed twice, the earlier option is suggested first. */
const PEER_NAMES: Readonly<Record<string, string>> = {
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
  input: 'args data payload params',
  cancel: 'parentClosePolicy cancellationType',
  // Activities and consumers.
  attemptMs: 'timeout timeoutMs startToCloseTimeout attemptTimeout inactivityTimeout abortTimeout',
  overallMs: 'scheduleToCloseTimeout maxRetryTime maxRetryDuration maxDuration totalTimeout deadline',
  heartbeatMs: 'heartbeatTimeout',
  retry: 'retryPolicy retryOptions retriesAllowed backoff',
  ...inRetry({
    attempts: 'attempts retries maxAttempts maximumAttempts maxRetries maxRetryAttempts retryLimit tries',
    initialMs:
      'initialMs initialInterval initialRetryInterval initialDelay minTimeout intervalSeconds retryDelay delay backoff',
    factor:
      'factor backoffCoefficient backoffRate backoffFactor retryIntervalFactor exponentiationFactor multiplier',
    maxMs: 'maxMs maximumInterval maxInterval maxRetryInterval maxTimeout maxDelay',
    nonRetryable: 'nonRetryable nonRetryableErrorTypes nonRetryableErrors nonRetriable shouldRetry',
  }),
  once: 'atMostOnce',
  queue: 'taskQueue queueName',
  queues: 'taskQueue taskQueues queueName',
  concurrency:
    'parallel parallelism limit maxConcurrency maxConcurrent concurrencyLimit workerConcurrency maxConcurrentActivityTaskExecutions',
  perSecond: 'limiter rateLimit rate throttle maxActivitiesPerSecond maxTaskQueueActivitiesPerSecond',
  limitKey: 'concurrencyKey',
  leaseMs: 'lockDuration visibilityTimeout ackWait',
  from: 'fromBeginning deliverPolicy startFrom offset',
  events: 'types eventTypes topics filter',
  // Definitions.
  type: 'name id workflowType',
  run: 'handler execute fn',
  machine: 'logic',
  actors: 'activities workflows workflowsPath services functions machines definitions',
  schemas: 'inputSchema eventSchemas validate',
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

/** The options of `retry`, both in it and beside it. */
function inRetry(names: Readonly<Record<string, string>>): Record<string, string> {
  const nested = Object.entries(names).map(([option, peers]) => [`retry.${option}`, peers])
  return { ...names, ...Object.fromEntries(nested) }
}

/** Words that a program may well have beside the option, as a label: they count only where the option is missing. */
const LABELS = ['name', 'id']

let optionsByPeer: Map<string, string[]> | undefined

/** The options that a peer's name may stand for, the most likely first. */
export function peerNamesFor(name: string, given: object): readonly string[] {
  optionsByPeer ??= inverted()
  const options = optionsByPeer.get(plainName(name)) ?? []
  return LABELS.includes(name) ? options.filter(option => !(option in given)) : options
}

function inverted(): Map<string, string[]> {
  const options = new Map<string, string[]>()
  for (const [option, peers] of Object.entries(PEER_NAMES))
    for (const peer of peers.split(' ').map(plainName))
      options.set(peer, [...(options.get(peer) ?? []), option])
  return options
}
