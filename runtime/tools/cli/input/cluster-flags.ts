/**
 * The options that select a cluster. This module does not load the NATS client, since the command may read a directory
 * instead.
 */
import { type Command, Option } from 'commander'

/** Options of every command that can connect to a cluster. */
export interface ClusterFlags {
  readonly nats?: string
  readonly clusterName?: string
  readonly json?: boolean
}

export function natsOption(what: string): Option {
  return new Option('--nats <url>', what).env('NATS_URL')
}

/**
 * Returns the given NATS servers, or undefined if there are none. An unset shell variable gives an empty string, which
 * counts as none.
 */
export function serversOf({ nats = '' }: ClusterFlags): string | undefined {
  return nats.trim() === '' ? undefined : nats
}

/** The servers without `user:password@` or `token@`, for output. */
export function formatServers(flags: ClusterFlags): string | undefined {
  return serversOf(flags)?.replace(/(^|,)(\s*(?:[a-z]+:\/\/)?)[^,]*@/g, '$1$2')
}

export function clusterNameOption(): Option {
  return new Option('--cluster-name <name>', 'name of the cluster')
    .default('perdure')
    .env('PERDURE_CLUSTER_NAME')
    .argParser(name => name || 'perdure')
}

/**
 * The option `--cluster-name` for a member. It has no default value, because the runtime must know whether a name was
 * given: a new member that names no cluster is refused if it has no actor type in common with the running members.
 */
export function memberClusterNameOption(): Option {
  return new Option('--cluster-name <name>', 'name of the cluster (default: "perdure")')
    .env('PERDURE_CLUSTER_NAME')
    .argParser(name => name || 'perdure')
}

/** Adds the options of a command that needs a cluster. */
export function withClusterOptions(command: Command): Command {
  return command
    .addOption(natsOption('NATS servers of the cluster, comma-separated; default: nats://127.0.0.1:4222'))
    .addOption(clusterNameOption())
    .option('--json', 'print JSON instead of text')
}
