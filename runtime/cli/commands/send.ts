/**
 * `perdure send`, `ask` and `call`: send an event to an actor, and show a receipt, its state, or its reply.
 */
import { Command } from 'commander'
import { toReplyJson } from '../../../actors/codec/codec.js'
import type { Api, Input } from '../../../actors/contract/contract.js'
import type { TellReply } from '../../../actors/contract/views.js'
import type { Address } from '../../../actors/model/address.js'
import { address, duration, eventOf, json, payload } from '../input/arguments.js'
import { unknownEvent, whyUnhandled } from '../input/known-names.js'
import { withHelp } from '../input/with-help.js'
import { exitCodes } from '../output/exit-codes.js'
import { interruptible } from '../output/interruption.js'
import { formatFields, printError, printJson, printLine, printReply, printText } from '../output/output.js'
import { receiptText, viewText } from '../output/text.js'
import { type SourceFlags, withApi, withCommandId, withSourceOptions } from '../sources/source.js'

interface SendFlags extends SourceFlags {
  readonly start?: unknown
  readonly id?: string
  readonly delay?: number
  readonly json?: boolean
}

interface AskFlags extends SendFlags {
  readonly until?: string
  readonly timeout?: number
}

const DELAY = ['--delay <time>', 'apply the event after this delay: 10s, 5m, 1h', duration] as const

export function sendCommand(): Command {
  const command = eventCommand(
    'send',
    'send an event',
    'Send an event to an actor. Returns when the event is applied and durable.',
  )
    .option(...DELAY)
    .action(send)
  return withHelp(withSourceOptions(command), [
    `send order/o-1 APPROVE '{"by":"ann"}'`,
    `send order/o-2 CANCEL --delay 10m --id cancel-o-2`,
    `send cart/c-1 ADD '{"sku":"a"}' --start '{"customer":"ann"}'`,
  ])
}

export function askCommand(): Command {
  const command = eventCommand(
    'ask',
    'send an event and show the resulting state',
    'Send an event to an actor and show the resulting state.',
  )
    .option(...DELAY)
    .option('--until <state>', "wait for this state: a path 'a.b', a '#tag', or 'done'")
    .option('--timeout <time>', 'how long to wait for the reply: 10s, 5m', duration)
    .action(ask)
  return withHelp(withSourceOptions(command), [
    `ask order/o-1 APPROVE '{"by":"ann"}'`,
    `ask order/o-1 APPROVE '{"by":"ann"}' --until done --timeout 30s`,
  ])
}

export function callCommand(): Command {
  const command = eventCommand(
    'call',
    'send an event to a workflow and show its reply',
    'Send an event to a workflow and show, as JSON, what its code passes to reply.',
  )
    .option('--timeout <time>', 'how long to wait for the reply: 10s, 5m', duration)
    .action(call)
  return withHelp(withSourceOptions(command), [`call cart/c-1 ADD '{"sku":"a"}' --id click-1`])
}

function eventCommand(name: string, summary: string, description: string): Command {
  return new Command(name)
    .summary(summary)
    .description(description)
    .argument('<actor>', 'TYPE/KEY', address)
    .argument('<event>', "the event's type")
    .argument('[fields]', "the event's other fields, a JSON object", payload)
    .option('--start <input>', 'start the actor with this input (JSON) if it does not exist', json)
    .option('--id <id>', 'idempotency key: a repeated command gets the first reply')
}

async function send(
  actor: Address,
  type: string,
  fields: Record<string, unknown> | undefined,
  flags: SendFlags,
): Promise<void> {
  const { reply, why } = await withCommandId(flags.id, id =>
    withApi(flags, async api => {
      const reply = await api.tell(requestOf(actor, type, fields, { ...flags, id }))
      return { reply, why: await unhandledReason(api, actor, type, reply) }
    }),
  )
  if (!reply.handled) process.exitCode = exitCodes.no
  if (flags.json) return printJson(reply)
  printLine(receiptText(reply, why))
}

async function ask(
  actor: Address,
  type: string,
  fields: Record<string, unknown> | undefined,
  flags: AskFlags,
): Promise<void> {
  const { until, timeout: timeoutMs } = flags
  const { reply, why } = await withCommandId(flags.id, id => {
    const request = { ...requestOf(actor, type, fields, { ...flags, id }), until, timeoutMs }
    const work = async (api: Api) => {
      if (until !== undefined && !flags.json) await warnOfUnknownEvent(api, actor, type, until)
      const reply = await api.ask(request)
      return { reply, why: await unhandledReason(api, actor, type, reply) }
    }
    return interruptible(signal => withApi(flags, work, signal))
  })
  if (!reply.handled) process.exitCode = exitCodes.no
  if (flags.json) return printReply(reply)
  printText(formatFields([['handled', why === undefined ? 'yes' : `no: ${why}`]]))
  printText(viewText(reply.snapshot))
}

async function call(
  actor: Address,
  type: string,
  fields: Record<string, unknown> | undefined,
  flags: AskFlags,
): Promise<void> {
  const response = await withCommandId(flags.id, id => {
    const request = { ...requestOf(actor, type, fields, { ...flags, id }), timeoutMs: flags.timeout }
    return interruptible(signal => withApi(flags, api => api.call(request), signal))
  })
  if (flags.json) printJson(response)
  else if (response.reply === undefined) printLine(receiptText(response))
  else printLine(toReplyJson(response.reply))
}

/** Otherwise a misspelled event would end in a time-out that does not name the mistake. */
async function warnOfUnknownEvent(api: Api, actor: Address, type: string, until: string): Promise<void> {
  const why = await unknownEvent(api, actor, type).catch(() => undefined)
  if (why !== undefined) printError(`${why}. Still waiting for '${until}'`)
}

/**
 * The reason why an event was not handled; undefined if it was. An error while finding the reason is ignored, since the
 * command itself succeeded.
 */
async function unhandledReason(
  api: Api,
  actor: Address,
  type: string,
  { handled }: TellReply,
): Promise<string | undefined> {
  if (handled) return undefined
  return whyUnhandled(api, actor, type).catch(() => `its state has no transition for ${type}`)
}

function requestOf(
  actor: Address,
  type: string,
  fields: Record<string, unknown> | undefined,
  { start, id, delay }: SendFlags,
): Input<'tell'> {
  return {
    address: actor,
    event: eventOf(type, fields),
    start: start === undefined ? undefined : { input: start },
    id,
    delayMs: delay,
  }
}
