/**
 * Adds the common parts of every command's --help: examples and exit codes.
 */
import type { Command } from 'commander'
import { exitCodesHelp } from '../output/exit-codes.ts'

export function withHelp(command: Command, examples: readonly string[]): Command {
  const lines = examples.map(example => `  $ perdure ${example}`).join('\n')
  return command.addHelpText('after', `\nExamples:\n${lines}\n\n${exitCodesHelp}`)
}
