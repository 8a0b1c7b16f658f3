/**
 * Checks whether the cluster's streams exist and have space, and recognizes the errors of full servers. Without these checks
 * an idle member would not notice that the streams were deleted.
 */

import {
  JetStreamApiCodes,
  JetStreamApiError,
  type JetStreamManager,
  type StreamInfo,
} from '@nats-io/jetstream'
import { RequestError, TimeoutError } from '@nats-io/transport-node'
import { UnavailableError } from '#actors/errors/errors.ts'
import { type ClusterConnection, whileConnected } from '../connection/connection.ts'
import { messageOf } from '../connection/message-of.ts'
import { streamNames } from '../connection/names.ts'
import { isClosed, retiredMessage } from './retirement.ts'
import type { ClusterLayout } from './stream-plans.ts'

/** Size of a small commit; an account with less space than that counts as full. */
const FREE_BYTES_MIN = 64 * 1024

/** The result of a request about a stream; undefined if there is no such stream. */
export function unlessGone<Result>(request: Promise<Result>): Promise<Result | undefined> {
  return request.catch((error: unknown) => {
    if (error instanceof JetStreamApiError && error.code === JetStreamApiCodes.StreamNotFound)
      return undefined
    throw error
  })
}

export function requestFailed(stream: string, error: unknown): UnavailableError {
  return causedBy(error, new UnavailableError(`request for stream ${stream} failed: ${messageOf(error)}`))
}

/** The errors that `causedBy` has marked as standing for an unanswered request. */
const unanswered = new WeakSet<Error>()
/** Code of servers that have no leader at present. */
const NO_LEADER_CODE = 10008

/**
 * Returns `error`, which replaces the NATS client's error `cause`. If `isUnanswered` is true for `cause`, it is from
 * now on true for `error` too.
 */
export function causedBy(cause: unknown, error: UnavailableError): UnavailableError {
  if (isUnanswered(cause)) unanswered.add(error)
  return error
}

/** Whether a request to JetStream has failed only because the servers were silent or had no leader. */
export function isUnanswered(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if (error instanceof JetStreamApiError) return error.code === NO_LEADER_CODE
  if (error instanceof RequestError && error.isNoResponders()) return true
  const isLate = error instanceof TimeoutError || /heartbeats missed/.test(error.message)
  return isLate || unanswered.has(error) || isUnanswered(error.cause)
}

/** @throws the servers' error, or one when they do not reply in time. */
export async function streamInfo(
  connection: ClusterConnection,
  stream: string,
): Promise<StreamInfo | 'gone'> {
  return (await unlessGone(whileConnected(connection, () => connection.jsm.streams.info(stream)))) ?? 'gone'
}

export function streamGone(stream: string): string {
  return (
    `stream ${stream} is gone: it was deleted. Restore it from a backup, or stop all members and start them with ` +
    '--accept-log-loss (cluster.acceptLogLoss)'
  )
}

/** Problems with the streams, as a message for users; undefined when there are none. Buckets are not checked: members create them again. */
export async function missingStreamsMessage(
  connection: ClusterConnection,
  { names }: Pick<ClusterLayout, 'names'>,
): Promise<string | undefined> {
  const streams = [names.commandsStream, names.journalStream, names.eventsStream, names.checkpointsStream]
  const infos = await Promise.all(streams.map(stream => streamInfo(connection, stream)))
  if (infos.some(info => info !== 'gone' && isClosed(info))) return retiredMessage(names)
  const gone = streams.filter((_, index) => infos[index] === 'gone')
  return gone.length === 0 ? undefined : gone.map(streamGone).join('; ')
}

export interface LostStream {
  readonly stream: string
  readonly advice: string
}

/** The streams and buckets of a cluster that do not exist, each with what to do. */
export async function lostStreams(
  jsm: JetStreamManager,
  names: ClusterLayout['names'],
): Promise<LostStream[]> {
  const essential = [names.commandsStream, names.journalStream]
  const streams = streamNames(names)
  const infos = await Promise.all(streams.map(stream => unlessGone(jsm.streams.info(stream))))
  return streams
    .filter((_, index) => infos[index] === undefined)
    .map(stream => ({
      stream,
      advice: essential.includes(stream)
        ? streamGone(stream)
        : `stream ${stream} does not exist: start or restart a member to create it`,
    }))
}

export interface AccountUse {
  /** Bytes in its streams. */
  readonly bytes: number
  /** Undefined when there is no limit. */
  readonly bytesMax: number | undefined
  readonly isFull: boolean
}

export async function accountUse(connection: ClusterConnection, replicas: number): Promise<AccountUse> {
  const account = await whileConnected(connection, () => connection.jsm.getAccountInfo())
  const { storage: bytes, limits } = account.tiers?.[`R${replicas}`] ?? account
  const { max_storage: max = -1 } = limits
  if (max < 0) return { bytes, bytesMax: undefined, isFull: false }
  return { bytes, bytesMax: max, isFull: max - bytes < FREE_BYTES_MIN }
}

/**
 * Returns the size of a stream, and how many more bytes its own limit and the account's allow. Members cannot see how
 * much space the servers have, so without those limits `freeBytes` is infinite.
 */
export async function streamSpace(
  connection: ClusterConnection,
  { durability }: Pick<ClusterLayout, 'durability'>,
  stream: string,
): Promise<{ readonly bytes: number; readonly freeBytes: number }> {
  const [info, account] = await Promise.all([
    streamInfo(connection, stream),
    accountUse(connection, durability.replicas),
  ])
  if (info === 'gone') return { bytes: 0, freeBytes: Number.POSITIVE_INFINITY }
  const { config, state } = info
  const inStream = config.max_bytes > 0 ? config.max_bytes - state.bytes : Number.POSITIVE_INFINITY
  const inAccount = ((account.bytesMax ?? Number.POSITIVE_INFINITY) - account.bytes) / config.num_replicas
  return { bytes: state.bytes, freeBytes: Math.min(inStream, inAccount) }
}

/**
 * Whether the log has used a third of the space that it can get. The mark is so low because the log can be purged only
 * after two checkpoints, and commits go on meanwhile.
 */
export async function isLogShortOfSpace(
  connection: ClusterConnection,
  layout: ClusterLayout,
): Promise<boolean> {
  const { bytes, freeBytes } = await streamSpace(connection, layout, layout.names.journalStream)
  return 2 * bytes > freeBytes
}

/** The codes by which JetStream says that the account or a server has run out of resources. */
const FULL_CODES: readonly number[] = [10002, 10023, 10028, 10047]
/** Code of any failure to store; the description tells the reason. */
const FAILED_CODE = 10077

/** Explains servers that answer requests but store no message. */
export const CANNOT_STORE =
  'the NATS servers respond but cannot store messages: check their free disk space, and that they reach each other. ' +
  'A server whose disk was full must be restarted'

/** Whether a message was refused for lack of space: in the account, on the servers' disks, or in the stream. */
export function isFull({ err_code: code, description }: StoreError): boolean {
  if (FULL_CODES.includes(code)) return true
  return code === FAILED_CODE && /maximum (bytes|messages)|no space|quota|resource/i.test(description)
}

/** Whether a request has failed because a message was refused for lack of space. */
export function isOutOfSpace(error: unknown): boolean {
  return error instanceof JetStreamApiError && isFull(error.apiError())
}

export interface StoreError {
  readonly err_code: number
  readonly description: string
}

/** A stream's reply to a message that was published to it. `count` is the number of messages in an atomic publish. */
export interface StoreReply {
  readonly seq?: number
  readonly count?: number
  readonly error?: StoreError
}

/** @throws Error when the bytes are not a valid reply. */
export function readStoreReply(body: Uint8Array): StoreReply {
  return JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString())
}

/** Whether the stream was restored from a snapshot of NATS: that keeps the times of its messages, but not the time of its creation. */
export function isRestored({ created, state }: StreamInfo): boolean {
  return state.messages > 0 && Date.parse(state.first_ts) < Date.parse(created)
}
