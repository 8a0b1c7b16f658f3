/** `perdure pause` and `perdure resume`: stop and continue all that a runtime or a cluster does by itself. */
import { Command } from 'commander'
import type { Api } from '#actors/contract/contract.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { formatPause } from '#runtime/api/verbs/system/findings.ts'
import { duration, parsePositiveInteger } from '../input/arguments.ts'
import { serversOf } from '../input/cluster-flags.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { printError, printJson, printLine } from '../output/output.ts'
import { type SourceFlags, withApi, withCluster, withSourceOptions } from '../sources/source.ts'

interface Flags extends SourceFlags {
  readonly reason?: string
  readonly timeout?: number
}

export function pauseCommand(): Command {
  const command = new Command('pause')
    .summary('pause a runtime or a cluster')
    .description(
      "Let no activity, timer, schedule or consumer begin until 'perdure resume', also after a restart. Actors can still be read and " +
        'changed. Waits for what is running; the exit code is 1 if that has not ended in time. Works on a stopped runtime too.',
    )
    .option('--reason <text>', "why, for the log, 'stats' and 'doctor'")
    .option('--timeout <duration>', 'how long to wait for what is running (30s)', duration)
    .action(pause)
  return withHelp(withSourceOptions(command), [
    'pause --reason "the gateway charges twice"',
    'pause --timeout 10m',
  ])
}

export function resumeCommand(): Command {
  const command = new Command('resume')
    .summary('end a pause')
    .description('End the pause of a runtime or a cluster. What has become due meanwhile runs at once.')
    .option('--source <name>', 'instead, let a source go on that waits for an operator')
    .option('--skip', 'with --source: leave out the messages that are in its stream now')
    .option('--from <sequence>', 'with --source: begin at this message of its stream', parsePositiveInteger)
    .action(resume)
  return withHelp(withSourceOptions(command), ['resume', 'resume --nats nats://nats-1:4222'])
}

async function pause(flags: Flags): Promise<void> {
  const { running } = await withApi(flags, api =>
    api.pause({ reason: flags.reason, timeoutMs: flags.timeout }),
  )
  if (running > 0) process.exitCode = exitCodes.no
  if (flags.json) return printJson({ running })
  printLine(
    running === 0
      ? "paused: nothing runs until 'perdure resume'"
      : `paused, but ${running} attempt(s) have not ended: repeat the command to wait longer`,
  )
}

async function resume(
  flags: SourceFlags & { source?: string; skip?: boolean; from?: number },
  command: Command,
): Promise<void> {
  const { source: name, skip, from } = flags
  if (skip && from) command.error("error: option '--skip' cannot be used with --from")
  if (name !== undefined)
    return withApi(flags, async api => {
      const { wasWaiting } = await api.resumeSource({ name, skip, from })
      if (flags.json) return printJson({ wasWaiting })
      printLine(wasWaiting ? 'resumed' : 'it was not waiting')
      await notePause(api)
    })
  if (skip || from) command.error(`error: option '${skip ? '--skip' : '--from'}' needs --source`)
  const { wasPaused } = await withApi(flags, api => api.resume()).catch(error =>
    explainFailedResume(error, flags),
  )
  if (flags.json) printJson({ wasPaused })
  else printLine(wasPaused ? 'resumed' : 'it was not paused')
}

/** Throws the error, or a plainer one if the cluster has no member, as directly after a restore. */
async function explainFailedResume(error: unknown, flags: SourceFlags): Promise<never> {
  if (serversOf(flags) === undefined || !(error instanceof UnavailableError)) throw error
  const tables = await withCluster(flags, cluster => cluster.tables()).catch(() => undefined)
  if (tables?.members.length !== 0) throw error
  throw new UnavailableError("a member of the cluster must run first: start one, and repeat 'perdure resume'")
}

/** Says on stderr that the runtime is paused, if it is. The command has done its work, so it must not fail if that cannot be read. */
export async function notePause(api: Api): Promise<void> {
  const stats = await api.stats().catch(() => undefined)
  if (stats?.paused === undefined) return
  printError(`the runtime is paused (${formatPause(stats.paused)}): nothing runs until 'perdure resume'`)
}
