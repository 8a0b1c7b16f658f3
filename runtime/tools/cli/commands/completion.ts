/** `perdure completion`: prints a script for command completion in a shell. */
import tab from '@bomb.sh/tab/commander'
import type { Command } from 'commander'
import { withHelp } from '../input/with-help.ts'

/** Adds the command. Call this last, because it reads all commands that were added so far. */
export function addCompletion(program: Command): void {
  tab(program, { completionCommandName: 'completion' })
  const command = program.commands.find(command => command.name() === 'completion')!
  command.summary('script for command completion in your shell')
  withHelp(command, [
    'completion zsh > ~/.perdure.zsh && echo source ~/.perdure.zsh >> ~/.zshrc',
    'completion fish | source',
  ])
}
