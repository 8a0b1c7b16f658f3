/** `perdure init TEMPLATE DIR`: writes a starter project or a project with the order service, or upgrades the latter. */
import { Argument, Command } from 'commander'
import { withHelp } from '../input/with-help.ts'
import { printLine } from '../output/output.ts'

interface Flags {
  readonly source: boolean
  readonly upgrade?: true
}

export function initCommand(): Command {
  const command = new Command('init')
    .summary('write a starter project, or a project with the order service')
    .description(
      "Write a project that includes this copy of Perdure. The template 'app' is a small service for you to change, " +
        "with two machines, an HTTP server, a NATS client and tests. The template 'orders' is the complete order " +
        "service, with its settings and a Dockerfile. If one of the project's files exists already, nothing is written.",
    )
    .addArgument(new Argument('<template>', 'what the project runs').choices(['app', 'orders']))
    .argument('<dir>', 'its directory, which is created if necessary')
    .option('--no-source', 'for orders: run the service from a package, instead of copying its source')
    .option(
      '--upgrade',
      'for orders: upgrade a project without source to this copy of Perdure, with its package manager',
    )
    .action(run)
  return withHelp(command, [
    'init app my-app',
    'init orders my-shop --no-source',
    'init orders my-shop --upgrade',
  ])
}

function run(template: string, directory: string, flags: Flags, command: Command): Promise<void> {
  if (template === 'orders')
    return flags.upgrade ? upgradeOrders(directory) : initOrders(directory, flags.source)
  if (flags.upgrade)
    command.error(
      "error: option '--upgrade' is only for the template 'orders'. To upgrade Perdure in a starter project, " +
        "install the file that 'npm pack' makes in a newer checkout",
    )
  if (!flags.source)
    command.error(
      "error: option '--no-source' is only for the template 'orders': a starter project is source for you to change",
    )
  return initApp(directory)
}

async function initApp(directory: string): Promise<void> {
  const { writeAppProject } = await import('../init/app-project.ts')
  writeAppProject(directory)
  printFirstSteps(
    'The starter project',
    directory,
    'Its README.md explains the files, and leads to the tutorial.',
  )
}

async function initOrders(directory: string, source: boolean): Promise<void> {
  const { writeOrdersProject } = await import('../init/orders-project.ts')
  writeOrdersProject(directory, { source })
  printFirstSteps(
    'The order service',
    directory,
    'Its README.md tells how to set your gateway, and how to deploy it.',
  )
}

async function upgradeOrders(directory: string): Promise<void> {
  const { upgradeOrdersProject } = await import('../init/orders-upgrade.ts')
  for (const line of upgradeOrdersProject(directory)) printLine(line)
}

function printFirstSteps(project: string, directory: string, furtherReading: string): void {
  const lines = [
    `${project} is in '${directory}'. Start it there:`,
    '',
    '  npm install',
    '  npm start',
    '',
    furtherReading,
  ]
  for (const line of lines) printLine(line)
}
