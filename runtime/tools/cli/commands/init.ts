/** `perdure init orders DIR`: writes a project with the order service. */
import { Argument, Command } from 'commander'
import { withHelp } from '../input/with-help.js'
import { printLine } from '../output/output.js'

export function initCommand(): Command {
  const command = new Command('init')
    .summary('write a project with the order service')
    .description(
      'Write a project with the source of the order service, its settings, a Dockerfile and this copy of Perdure. ' +
        'If one of its files exists already, nothing is written.',
    )
    .addArgument(new Argument('<template>', 'what the project runs').choices(['orders']))
    .argument('<dir>', 'its directory, which is created if necessary')
    .action(init)
  return withHelp(command, ['init orders my-shop'])
}

async function init(_template: string, directory: string): Promise<void> {
  const { writeOrdersProject } = await import('../init/orders-project.js')
  writeOrdersProject(directory)
  for (const line of [
    `The order service is in '${directory}'. Start it there:`,
    '',
    '  npm install',
    '  npm start',
    '',
    'Its README.md tells how to set your gateway, and how to deploy it.',
  ])
    printLine(line)
}
