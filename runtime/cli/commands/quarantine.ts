/**
 * `perdure quarantine` and `perdure release`: suspends and resumes an actor.
 */
import { Command } from 'commander'
import type { Address } from '../../../actors/model/address.js'
import { address, nonEmpty } from '../input/arguments.js'
import { withHelp } from '../input/with-help.js'
import { printJson, printLine } from '../output/output.js'
import { receiptText } from '../output/text.js'
import { reasonOption, type SourceFlags, withApi, withSourceOptions } from '../sources/source.js'

interface Flags extends SourceFlags {
  readonly reason?: string
  readonly json?: boolean
}

export function quarantineCommand(): Command {
  const command = new Command('quarantine')
    .summary('suspend an actor')
    .description(
      'Suspend an actor and its children. Timers and activities wait. Commands whose sender waits for a reply are ' +
        'refused, and all others are held until the release. Other actors are not affected. Works on a stopped runtime too.',
    )
    .argument('<actor>', 'TYPE/KEY', address)
    .argument('<reason>', 'recorded in its history', nonEmpty)
    .action(quarantine)
  return withHelp(withSourceOptions(command), [
    `quarantine order/o-1 'differs at entry 7'`,
    'list --quarantined',
  ])
}

export function releaseCommand(): Command {
  const command = new Command('release')
    .summary('resume a quarantined actor')
    .description(
      'Resume a quarantined actor from its current state. The held commands are applied first. Works on a stopped runtime too.',
    )
    .argument('<actor>', 'TYPE/KEY', address)
    .addOption(reasonOption())
    .action(release)
  return withHelp(withSourceOptions(command), ['release order/o-1'])
}

async function quarantine(actor: Address, reason: string, flags: Flags): Promise<void> {
  const receipt = await withApi(flags, api => api.quarantine({ address: actor, reason }))
  if (flags.json) printJson(receipt)
  else printLine(`${actor} is quarantined: ${receiptText(receipt)}`)
}

async function release(actor: Address, flags: Flags): Promise<void> {
  const receipt = await withApi(flags, api => api.release({ address: actor, reason: flags.reason }))
  if (flags.json) printJson(receipt)
  else printLine(`${actor} is released: ${receiptText(receipt)}`)
}
