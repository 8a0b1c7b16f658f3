/** Flags that say which actors are meant: of `perdure list` and `perdure batch`. */
import { type Command, Option } from 'commander'
import type { Where } from '../../actors/attributes.js'
import type { Input } from '../../actors/contract.js'
import type { ActorStatus } from '../../actors/logic.js'
import { duration } from './arguments.js'
import { condition } from './where.js'

export interface FilterFlags {
  readonly in?: string
  readonly state?: string
  readonly tag?: string
  readonly status?: ActorStatus
  readonly version?: string
  readonly quarantined?: boolean
  readonly retrying?: boolean
  readonly where?: Where
  readonly idle?: number
}

export function filtering(command: Command): Command {
  return (
    command
      .option('--in <state>', "in that state or below it: 'a.b'")
      // The name of this filter in code and over HTTP.
      .addOption(new Option('--state <state>').hideHelp().conflicts('in'))
      .option('--tag <tag>', 'whose state has that tag')
      .addOption(
        new Option('--status <status>', 'of that status').choices(['active', 'done', 'error', 'stopped']),
      )
      .option('--version <version>', 'pinned to that version of their definition')
      .option('--quarantined', 'that are quarantined')
      .option(
        '--where <condition>',
        "whose attribute fits: 'customer=ann', 'total>100'; also >=, <, <=",
        condition,
      )
      .option('--retrying', 'whose activities have failed and are to be tried again')
      .option('--idle <time>', 'without an entry for at least that long: 10s, 5m, 1h, 2d', duration)
  )
}

export function filterOf(flags: FilterFlags): Omit<Input<'list'>, 'type' | 'after' | 'limit'> {
  const { tag, status, version, quarantined, retrying, where, idle } = flags
  return {
    state: flags.in ?? flags.state,
    tag,
    status,
    version,
    quarantined,
    retrying,
    where,
    idleMs: idle,
  }
}
