/** `perdure watch`: shows the states of actors as they change. */
import { Command } from 'commander'
import type { Api } from '#actors/contract/contract.ts'
import type { ActorView } from '#actors/contract/views.ts'
import type { Address } from '#actors/model/address.ts'
import { address, each } from '../input/arguments.ts'
import { withHelp } from '../input/with-help.ts'
import { interruptible } from '../output/interruption.ts'
import { printLine, printView } from '../output/output.ts'
import { formatState, formatTime } from '../output/text.ts'
import { type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

export function watchCommand(): Command {
  const command = new Command('watch')
    .summary('the states of actors as they change')
    .description(
      'Show the current state of actors and every later one, until interrupted. Needs a running runtime.',
    )
    .argument('<actors...>', 'TYPE/KEY', each(address))
    .action(watch)
  return withHelp(withSourceOptions(command), [
    'watch order/o-1 order/o-2',
    'watch order/o-1 --json | jq -c .value',
  ])
}

async function watch(actors: readonly Address[], flags: SourceFlags): Promise<void> {
  await interruptible(signal =>
    withApi(flags, async api => {
      await Promise.all(actors.map(actor => follow(api, actor, signal, flags.json ? printView : printState)))
    }),
  )
}

async function follow(
  api: Api,
  actor: Address,
  signal: AbortSignal,
  print: (view: ActorView) => void,
): Promise<void> {
  const now = await api.get({ address: actor })
  if (now !== undefined) print(now)
  for await (const view of api.changes({ address: actor, after: now?.seq ?? 0, signal })) print(view)
}

function printState({ id, seq, value, status, at }: ActorView): void {
  const end = status === 'active' ? '' : `  (${status})`
  printLine(`${formatTime(at)}  ${id}  ${seq}  ${formatState(value)}${end}`)
}
