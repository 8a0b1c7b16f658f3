/**
 * `perdure cancel` and `perdure terminate`: end an actor, after its clean-up or immediately.
 */
import { Command } from 'commander'
import type { Address } from '../../../actors/model/address.js'
import { address, nonEmpty } from '../input/arguments.js'
import { withHelp } from '../input/with-help.js'
import { printJson, printLine } from '../output/output.js'
import { receiptText } from '../output/text.js'
import { type SourceFlags, withApi, withSourceOptions } from '../sources/source.js'

interface Flags extends SourceFlags {
  readonly json?: boolean
}

export function cancelCommand(): Command {
  const command = new Command('cancel')
    .summary('ask an actor to clean up and end')
    .description(
      'Ask an actor to end. A workflow runs its finally blocks, an actor with a cancelEvent gets that event, and any other ends at once.',
    )
    .argument('<actor>', 'TYPE/KEY', address)
    .argument('<reason>', 'recorded in its history', nonEmpty)
    .action(cancel)
  return withHelp(withSourceOptions(command), [`cancel order/o-1 'the customer asked'`])
}

async function cancel(actor: Address, reason: string, flags: Flags): Promise<void> {
  const receipt = await withApi(flags, api => api.cancel({ address: actor, reason }))
  if (flags.json) printJson(receipt)
  else printLine(`${actor} is asked to end: ${receiptText(receipt)}`)
}

export function terminateCommand(): Command {
  const command = new Command('terminate')
    .summary('end an actor immediately')
    .description('End an actor immediately, with its activities, timers and children. Its history stays.')
    .argument('<actor>', 'TYPE/KEY', address)
    .argument('<reason>', 'recorded in its history', nonEmpty)
    .action(terminate)
  return withHelp(withSourceOptions(command), [`terminate order/o-1 'made by mistake'`])
}

async function terminate(actor: Address, reason: string, flags: Flags): Promise<void> {
  const receipt = await withApi(flags, api => api.terminate({ address: actor, reason }))
  if (flags.json) printJson(receipt)
  else printLine(`${actor} is terminated: ${receiptText(receipt)}`)
}
