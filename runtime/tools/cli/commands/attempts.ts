/** `perdure done` and `perdure beat`: results and heartbeats of external workers, by the token of the attempt. */
import { Command } from 'commander'
import { defined } from '#actors/util/defined.ts'
import { json } from '../input/arguments.ts'
import { withHelp } from '../input/with-help.ts'
import { printReceipt } from '../output/text.ts'
import { type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

interface CompleteFlags extends SourceFlags {
  readonly error?: string
  readonly code?: string
  readonly retry: boolean
}

export function doneCommand(): Command {
  const command = new Command('done')
    .summary('complete an activity from an external worker')
    .description(
      'Complete an attempt of an activity that was handed off to an external worker, with a result or an error.',
    )
    .argument('<token>', 'the token that the activity received')
    .argument('[output]', 'its result, JSON', json)
    .option('--error <message>', 'the attempt failed, with this message')
    .option('--code <code>', 'error code')
    .option('--no-retry', 'do not retry')
    .action(complete)
  return withHelp(withSourceOptions(command), [
    `done <token> '{"receipt":"r-1"}'`,
    `done <token> --error declined --no-retry`,
  ])
}

export function beatCommand(): Command {
  const command = new Command('beat')
    .summary('send a heartbeat from an external worker')
    .description(
      'Report that an external worker is still working on an attempt, with details for the next attempt.',
    )
    .argument('<token>', 'the token that the activity received')
    .argument('[details]', 'JSON', json)
    .action(beat)
  return withHelp(withSourceOptions(command), [`beat <token> '{"page":7}'`])
}

async function complete(token: string, output: unknown, flags: CompleteFlags): Promise<void> {
  const { error: message, code, retry } = flags
  const error = message === undefined ? undefined : { message, retry, ...defined({ code }) }
  const receipt = await withApi(flags, api => api.complete({ token, ...defined({ output, error }) }))
  printReceipt(receipt, 'the attempt is completed', flags)
}

async function beat(token: string, details: unknown, flags: SourceFlags): Promise<void> {
  const receipt = await withApi(flags, api => api.beat({ token, ...defined({ details }) }))
  printReceipt(receipt, 'the heartbeat is recorded', flags)
}
