/** `perdure create`: starts an actor. */
import { Command } from 'commander'
import type { Address } from '../../../actors/address.js'
import { address, duration, json } from '../arguments.js'
import { printAnswer, printLine, printText } from '../output.js'
import { type SourceFlags, withApi, withSourceOptions } from '../source.js'
import { viewText } from '../view-text.js'
import { withCommandId } from '../with-command-id.js'
import { withHelp } from '../with-help.js'

interface Flags extends SourceFlags {
  readonly id?: string
  readonly timeout?: number
  readonly json?: boolean
}

export function createCommand(): Command {
  const command = new Command('create')
    .summary('start an actor')
    .description('Start an actor. If it already exists, nothing changes, and this is no error.')
    .argument('<actor>', 'TYPE/KEY', address)
    .argument('[input]', 'its input, as JSON', json)
    .option('--id <id>', 'idempotency key of the command; generated when absent')
    .option('--timeout <time>', 'how long to wait for the answer: 10s, 5m', duration)
    .action(create)
  return withHelp(withSourceOptions(command), [`create order/o-1 '{"customer":"ann","amount":12}'`])
}

async function create(actor: Address, input: unknown, flags: Flags): Promise<void> {
  const { timeout: timeoutMs } = flags
  const reply = await withCommandId(flags.id, id =>
    withApi(flags, api => api.start({ address: actor, input, id, timeoutMs })),
  )
  if (flags.json) return printAnswer(reply)
  printLine(reply.created ? `${actor} is started` : notStarted(actor, input))
  printText(viewText(reply.snapshot))
}

function notStarted(actor: Address, input: unknown): string {
  return `${actor} exists already and is left as it is${input === undefined ? '' : ': the input was not taken'}`
}
