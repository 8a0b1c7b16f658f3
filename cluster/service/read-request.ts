/**
 * Reads public requests. The body is the content for the actor; options for the responder are headers, so a body is the same
 * whether it is sent as a request or published as a command.
 *
 * Commands are read as those of the stream are (wire/read-command.ts).
 */

import { InvalidEventError, PerdureError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { TIMEOUT_MS_MAX } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import { readAttemptToken } from '#actors/model/attempt-token.ts'
import type { Command } from '#actors/model/command.ts'
import { toMs } from '#actors/options/duration.ts'
import {
  HEADER,
  type HeaderFields,
  headerFields,
  intendedHeader,
  type RawHeaders,
  readBody,
  textOf,
} from '../wire/header.ts'
import { readCommand, targetOf } from '../wire/read-command.ts'

export const PUBLIC_VERBS = ['ask', 'get', 'history', 'done', 'beat', 'poll'] as const

export type PublicVerb = (typeof PUBLIC_VERBS)[number]

/** Whether the verb is about an attempt, given by its token, and not about an actor. */
export function isAboutAttempt(verb: PublicVerb): verb is 'done' | 'beat' {
  return verb === 'done' || verb === 'beat'
}

/** As received: subject `<name>.<verb>.<type>.<key>`, or `<name>.<verb>.<token>`. */
export interface PublicMessage {
  readonly verb: PublicVerb
  readonly subject: string
  readonly headers: RawHeaders | undefined
  readonly body: Uint8Array
}

export type PublicRequest =
  | { readonly verb: 'poll'; readonly queue: string; readonly fields: Readonly<Record<string, unknown>> }
  | {
      readonly verb: 'ask'
      readonly command: Command
      /** Whether the sender chose the command's id. */
      readonly isNamed: boolean
      readonly until?: string
      readonly timeoutMs?: number
    }
  | {
      readonly verb: 'get'
      readonly address: Address
      /** The state must not be older than this entry. */
      readonly after?: number
      readonly atSeq?: number
      readonly timeoutMs?: number
    }
  | {
      readonly verb: 'history'
      readonly address: Address
      readonly after?: number
      readonly limit?: number
    }
  | {
      readonly verb: 'done' | 'beat'
      readonly token: string
      /** The actor that the attempt belongs to. */
      readonly address: Address
      /** The body, an object; empty without a body. */
      readonly fields: Readonly<Record<string, unknown>>
    }

export interface RequestDeps {
  /** Name of the cluster. */
  readonly name: string
  readonly limits: Limits
}

/** The headers that requests may have besides those of commands, in lower case. */
const OPTIONS = {
  /** A state's path, `#tag` or `done`; percent-encoded where it is not printable ASCII. */
  until: 'perdure-until',
  /** Milliseconds. */
  timeoutMs: 'perdure-timeout',
  after: 'perdure-after',
  atSeq: 'perdure-at-seq',
  limit: 'perdure-limit',
} as const

type Options = Readonly<Partial<Record<keyof typeof OPTIONS, string>>>

/** The options of each verb. */
const OPTIONS_OF: Readonly<Record<PublicVerb, readonly (keyof typeof OPTIONS)[]>> = {
  ask: ['until', 'timeoutMs'],
  get: ['after', 'atSeq', 'timeoutMs'],
  history: ['after', 'limit'],
  done: [],
  beat: [],
  poll: [],
}

/** @throws PerdureError `InvalidEvent` with what was expected and what was found. */
export function readRequest(message: PublicMessage, deps: RequestDeps): PublicRequest {
  const fields = headerFields(message.headers)
  assertHeaders(message, fields)
  if (isAboutAttempt(message.verb)) return aboutAttempt(message.verb, message, fields)
  if (message.verb === 'poll') return pollOf(message, fields)
  const options = optionsOf(message)
  // The subject as the stream would store it; the number of the shard does not matter here.
  const subject = `${deps.name}.shard.0.${message.subject.split('.').slice(2).join('.')}`
  if (message.verb === 'ask') return askOf(message, { subject, fields, options, deps })
  const address = targetOf(subject, fields, deps)
  if (address instanceof PerdureError) throw address
  const number = (name: keyof Options, least: number) => numberOf(address, options, name, least)
  if (message.verb === 'get')
    return { verb: 'get', address, ...number('after', 0), ...number('atSeq', 0), ...number('timeoutMs', 0) }
  return { verb: 'history', address, ...number('after', 0), ...number('limit', 1) }
}

/**
 * Refuses a misspelled header, whether it is close to a header of commands (`misspelled`) or to one of the verb's
 * options. It also refuses `Perdure-Child` with the verbs whose subject names no actor.
 */
function assertHeaders({ verb, subject, headers }: PublicMessage, { child, misspelled }: HeaderFields): void {
  if (misspelled !== undefined)
    throw new InvalidEventError(subject, `the header ${intendedHeader(misspelled)}`, `'${misspelled}'`)
  if (child !== undefined && (verb === 'poll' || isAboutAttempt(verb)))
    throw new InvalidEventError(subject, `no ${HEADER.child} with '${verb}'`, `'${child}'`)
  const own: readonly string[] = OPTIONS_OF[verb].map(option => OPTIONS[option])
  for (const [name] of headers ?? []) {
    const meant = own.includes(name.toLowerCase()) ? undefined : intendedHeader(name, own)
    if (meant !== undefined) throw new InvalidEventError(subject, `the header ${meant}`, `'${name}'`)
  }
}

function aboutAttempt(verb: 'done' | 'beat', message: PublicMessage, head: HeaderFields): PublicRequest {
  const [, , token = ''] = message.subject.split('.')
  const { actor: address } = readAttemptToken(token)
  return { verb, token, address, fields: bodyFields(address, message, head) }
}

function pollOf(message: PublicMessage, head: HeaderFields): PublicRequest {
  const name = message.subject.split('.').slice(2).join('.')
  const queue = textOf(name)
  if (queue === undefined) throw new InvalidEventError('poll', 'a percent-encoded queue name', `'${name}'`)
  return { verb: 'poll', queue, fields: bodyFields(`queue ${name}`, message, head) }
}

function bodyFields(
  address: string,
  { verb, body }: PublicMessage,
  { contentType }: HeaderFields,
): Readonly<Record<string, unknown>> {
  if (body.length === 0) return {}
  const read = readBody(body, contentType)
  if ('expected' in read) throw new InvalidEventError(address, read.expected, read.found)
  const { value } = read
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new InvalidEventError(address, `an object as the body of '${verb}'`, JSON.stringify(value))
  return value as Readonly<Record<string, unknown>>
}

interface Parts {
  readonly subject: string
  readonly fields: HeaderFields
  readonly options: Options
  readonly deps: RequestDeps
}

function askOf({ body }: PublicMessage, { subject, fields, options, deps }: Parts): PublicRequest {
  // The request is not in a stream, so `sequence` and `identity` are made up. They yield a placeholder id for a command
  // that has none, which the caller replaces when `isNamed` is false.
  const { command, refusal } = readCommand(
    { subject, sequence: 0, fields, body },
    { name: deps.name, identity: 'ask', limits: deps.limits },
  )
  if (refusal !== undefined) throw refusal
  const until = untilOf(command, options)
  return {
    verb: 'ask',
    command,
    isNamed: fields.commandId !== undefined || fields.messageId !== undefined,
    until,
    ...numberOf(command.target, options, 'timeoutMs', 0),
  }
}

function untilOf(command: Command, { until }: Options): string | undefined {
  const { kind, target } = command
  if (until === undefined) return undefined
  if (kind === 'message' && command.isCall === true)
    throw new InvalidEventError(
      target,
      "no Perdure-Until with '$call', which waits for the reply",
      `'${until}'`,
    )
  if (kind !== 'message' && kind !== 'start')
    throw new InvalidEventError(target, `no Perdure-Until with a '${kind}' command`, `'${until}'`)
  const text = textOf(until)
  if (text !== undefined) return text
  throw new InvalidEventError(target, 'a Perdure-Until with valid percent-encoding', `'${until}'`)
}

function optionsOf({ verb, headers }: PublicMessage): Options {
  const options: Partial<Record<keyof typeof OPTIONS, string>> = {}
  for (const [name, [value]] of headers ?? []) {
    const option = OPTIONS_OF[verb].find(candidate => OPTIONS[candidate] === name.toLowerCase())
    if (option !== undefined && value !== undefined && value !== '') options[option] ??= value
  }
  return options
}

/**
 * Reads an option as an integer of at least `least`. Returns `{ [name]: number }` for spreading, or `{}` if the option
 * is absent. A timeout may also be written as a duration, such as `5s`.
 */
function numberOf<Name extends keyof Options>(
  address: Address,
  options: Options,
  name: Name,
  least: number,
): { readonly [Key in Name]?: number } {
  const text = options[name]
  if (text === undefined) return {}
  const most = name === 'timeoutMs' ? TIMEOUT_MS_MAX : Number.MAX_SAFE_INTEGER
  const digits = name === 'timeoutMs' ? String(toMs(text)) : text
  const number = Number(digits)
  if (/^\d+$/.test(digits) && number >= least && number <= most)
    return { [name]: number } as { readonly [Key in Name]?: number }
  const expected = `a ${OPTIONS[name]} that is an integer from ${least} to ${most}`
  throw new InvalidEventError(address, expected, `'${text}'`)
}
