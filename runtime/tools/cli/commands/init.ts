/** `perdure init orders DIR`: writes a project with the order service, or upgrades one. */
import { Argument, Command } from 'commander'
import { withHelp } from '../input/with-help.js'
import { printLine } from '../output/output.js'

export function initCommand(): Command {
  const command = new Command('init')
    .summary('write a project with the order service')
    .description(
      'Write a project with the order service, its settings, a Dockerfile and this copy of Perdure. ' +
        'If one of its files exists already, nothing is written.',
    )
    .addArgument(new Argument('<template>', 'what the project runs').choices(['orders']))
    .argument('<dir>', 'its directory, which is created if necessary')
    .option('--no-source', 'run the service from a package, instead of copying its source')
    .option('--upgrade', 'upgrade a project without source to this copy of Perdure, with its package manager')
    .action((_template: string, directory: string, options: { source: boolean; upgrade?: true }) =>
      options.upgrade ? upgrade(directory) : init(directory, options.source),
    )
  return withHelp(command, ['init orders my-shop --no-source', 'init orders my-shop --upgrade'])
}

async function upgrade(directory: string): Promise<void> {
  const { upgradeOrdersProject } = await import('../init/orders-upgrade.js')
  for (const line of upgradeOrdersProject(directory)) printLine(line)
}

async function init(directory: string, source: boolean): Promise<void> {
  const { writeOrdersProject } = await import('../init/orders-project.js')
  writeOrdersProject(directory, { source })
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
