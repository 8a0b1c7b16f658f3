/** `perdure doctor`: checks a data directory or a cluster for problems. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Command, Option } from 'commander'
import type { Finding } from '#actors/contract/system.ts'
import { SetupError, UnavailableError } from '#actors/errors/errors.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { LostStream } from '#cluster/index.ts'
import { readMemberFile } from '#runtime/core/shard/directory-mode.ts'
import { each, nonEmpty } from '../input/arguments.ts'
import { type ClusterFlags, serversOf, withClusterOptions } from '../input/cluster-flags.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { fields, printJson, printLine, printTable } from '../output/output.ts'
import { dataDirectory, withCluster } from '../sources/source.ts'

interface Flags extends ClusterFlags {
  readonly monitor?: readonly string[]
  readonly path?: string
  readonly actors?: string
}

const SEVERITY = { good: 'ok', note: 'info', [STORED_NAME.warning]: 'warning', bad: 'error' } as const

export function doctorCommand(): Command {
  const command = new Command('doctor')
    .summary('check a data directory or a cluster')
    .description(
      'Check a data directory (--path), with its runtime running or stopped: whether the journal is intact, free disk space, dead ' +
        'letters, quarantined and failed actors, retrying activities, and missing versions. ' +
        'Or check a cluster (--nats): versions, replicas and disk writes of its servers, free space in its streams, clocks, members, shards ' +
        "without an owner, whether members' journals agree with the log and with each other, the age of the shards' " +
        "checkpoints, and the length of the log. Changes nothing. The exit code is 1 when a finding is 'bad'.",
    )
    .addOption(
      new Option(
        '--monitor <url>',
        "URL of a server's monitoring port, to check whether it syncs before it acknowledges; repeatable",
      ).argParser(each(String)),
    )
    .addOption(
      new Option(
        '--path <dir>',
        'check this data directory; default: PERDURE_PATH, or else ./data if no cluster is named and none is at the default address',
      ).argParser(nonEmpty),
    )
    .option(
      '--actors <module>',
      "definitions to compare with the directory's actors; default: those of the running runtime",
    )
    .action(doctor)
  return withHelp(withClusterOptions(command), [
    'doctor --path ./data --actors ./orders.ts',
    'doctor --nats nats://nats-1:4222',
    `doctor --json | jq -r 'select(.severity == "error") | .about'`,
  ])
}

async function ofCluster(flags: Flags): Promise<readonly Finding[]> {
  const { clusterOf, gapsOfCluster } = await import('../sources/cluster.ts')
  const { clusterFindings, lostStreamFindings } = await import(
    '#runtime/hosts/member/doctor/cluster-findings.ts'
  )
  const { findingsOf: ofActors, VERSIONS } = await import('#runtime/api/verbs/system/findings.ts')
  const { SOURCES } = await import('#runtime/api/verbs/system/sources.ts')
  const options = { cluster: clusterOf(flags), monitor: flags.monitor }
  return withCluster<readonly Finding[]>(flags, async cluster => {
    const findings = await clusterFindings(cluster, options)
    // Only the owners of shards know their actors, so these are not checked while an owner is missing: the request
    // would wait for it.
    const hasOwners = findings.some(({ about, verdict }) => about === 'shards' && verdict === 'good')
    if (!hasOwners) return findings
    // Of the checks that a single runtime gets too, those of sources are always shown, and the others only if they find
    // something. The finding about versions is left out, because it compares with the definitions of only one member.
    return [
      ...findings,
      ...(await ofActors(cluster.api)).filter(
        ({ about, verdict }) => about === SOURCES || (about !== VERSIONS && verdict !== 'good'),
      ),
      ...(await gapsOfCluster(cluster)),
    ]
  }).catch((error: unknown) => {
    // If some of the cluster's streams are missing, connecting fails with `isGone`. That is a finding, not an error.
    if (!(error instanceof SetupError) || error.details.isGone !== true) throw error
    return lostStreamFindings(error.details.lost as readonly LostStream[])
  })
}

async function ofDirectory(path: string, { actors }: Flags): Promise<readonly Finding[]> {
  const { directoryFindings } = await import('../doctor/directory-findings.ts')
  return directoryFindings(dataDirectory(path), actors)
}

/**
 * Checks the cluster or, if no cluster is found, the directory. The directory is checked only if it is that of an
 * embedded runtime, so a cluster that is down remains an error.
 */
export async function ofClusterOrDirectory(flags: Flags, path: string): Promise<readonly Finding[]> {
  try {
    return await ofCluster(flags)
  } catch (error) {
    const isNamed = serversOf(flags) !== undefined
    // No cluster is found if no server answers at the default address, or if the servers lack the cluster's streams. In
    // the second case the error has the field 'it', which stands for a stream as a whole.
    const isAbsent =
      error instanceof UnavailableError
        ? !isNamed
        : error instanceof SetupError && error.details.field === 'it'
    const directory = dataDirectory(path)
    if (!isAbsent || !existsSync(join(directory, 'journal.db'))) throw error
    const found = `${directory}, since no cluster was found ${isNamed ? 'on the servers' : 'at the default address'}`
    return [{ about: 'directory', verdict: 'note', found }, ...(await ofDirectory(path, flags))]
  }
}

/**
 * Decides whether to check a directory or a cluster, and returns the findings. Options on the command line take
 * precedence over NATS_URL. If they name both a directory and a cluster, both are checked.
 */
async function findingsOf(flags: Flags, command: Command): Promise<readonly Finding[]> {
  const isGiven = (name: string) => command.getOptionValueSource(name) === 'cli'
  const hasServers = serversOf(flags) !== undefined
  const namesCluster = (hasServers && isGiven('nats')) || isGiven('clusterName') || isGiven('monitor')
  const path = flags.path ?? (process.env.PERDURE_PATH || './data')
  if (isGiven('path') || isGiven('actors'))
    return [...(namesCluster ? await ofCluster(flags) : []), ...(await ofDirectory(path, flags))]
  if (namesCluster) return ofCluster(flags)
  if (!process.env.PERDURE_PATH) return hasServers ? ofCluster(flags) : ofClusterOrDirectory(flags, path)
  if (!hasServers) return ofDirectory(path, flags)
  // The environment names both a directory and servers. That is so for a member of a cluster, but also for an embedded
  // runtime that reads a stream, and only the member's directory has a member file.
  if (readMemberFile(path) === undefined) return ofClusterOrDirectory(flags, path)
  return [...(await ofCluster(flags)), ...(await ofDirectory(path, flags))]
}

async function doctor(flags: Flags, command: Command): Promise<void> {
  const findings = await findingsOf(flags, command)
  if (findings.some(finding => finding.verdict === 'bad')) process.exitCode = exitCodes.no
  if (flags.json)
    return findings
      .map(({ verdict, ...finding }) => ({ ...finding, severity: SEVERITY[verdict] }))
      .forEach(printJson)
  printTable(findings, { '': finding => finding.verdict, ...fields('about', 'found') })
  if (findings.some(finding => finding.verdict === STORED_NAME.warning))
    printLine(`('${STORED_NAME.warning}' is a warning)`)
  const advised = findings.filter(finding => finding.advice !== undefined && finding.verdict !== 'good')
  if (advised.length === 0) return
  printLine('')
  for (const line of new Set(advised.map(({ about, advice }) => `${about}: ${advice}`))) printLine(line)
}
