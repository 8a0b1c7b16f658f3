/** `perdure permissions`: the subjects that a user of NATS needs. */
import { Argument, Command } from 'commander'
import { SetupError } from '#actors/errors/errors.ts'
import type { NatsRole } from '#cluster/index.ts'
import { clusterNameOption } from '../input/cluster-flags.ts'
import { withHelp } from '../input/with-help.ts'
import { printError, printJson, printLine } from '../output/output.ts'

interface Flags {
  readonly clusterName: string
  readonly type?: readonly string[]
  readonly stream?: readonly string[]
  readonly largeValues?: boolean
  readonly domain?: string
  readonly inbox?: string
  readonly json?: boolean
}

export function permissionsCommand(): Command {
  const command = new Command('permissions')
    .summary('the NATS permissions of a member, client or worker')
    .description("Print the permissions that a user of NATS needs, for a server's configuration.")
    .addArgument(
      new Argument('<role>', 'what the user runs').choices(['member', 'client', 'worker', 'source']),
    )
    .option('--stream <name...>', 'let a member, or a source with its own connection, read these streams')
    .option('--type <type...>', 'limit a client to the actors of these types')
    .option('--large-values', 'let a limited client use the object store of blobs, which all types share')
    .option(
      '--inbox <name>',
      "the option 'inbox' of the client or worker, so that it reads only its own replies",
    )
    .option('--domain <name>', "the cluster's JetStream domain")
    .addOption(clusterNameOption())
    .option('--json', 'print JSON instead of the configuration format')
    .action(permissions)
  return withHelp(command, ['permissions member', 'permissions client --type order cart --inbox shop'])
}

async function permissions(role: NatsRole, flags: Flags): Promise<void> {
  const { clusterName: name, type: types, domain, inbox, largeValues, stream: streams } = flags
  // A source must name its streams, a member may name some, and a client or a worker must name none.
  if (streams === undefined ? role === 'source' : role === 'client' || role === 'worker')
    throw new SetupError(
      'InvalidDefinition',
      '--stream is required for a source, and applies also to a member',
    )
  if (types !== undefined && role !== 'client')
    throw new SetupError('InvalidDefinition', `--type applies only to a client, not to a ${role}`)
  const { permissionsOf } = await import('#cluster/index.ts')
  const permitted = permissionsOf(role, { name, types, domain, inbox, largeValues, streams })
  if (types !== undefined && largeValues)
    printError(
      'warning: with --large-values, this client can read and overwrite the large values of every type',
    )
  if (flags.json) return printJson(permitted)
  printLine('permissions: {')
  for (const [operation, subjects] of Object.entries(permitted)) {
    printLine(`  ${operation}: [`)
    for (const subject of subjects) printLine(`    "${subject}"`)
    printLine('  ]')
  }
  printLine('}')
}
