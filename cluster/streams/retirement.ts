/**
 * A **retired** cluster stores no command and no commit, because those two streams listen on other subjects. NATS
 * itself enforces that, so it holds for writers in any language.
 *
 * Invariant: the stream of commands is closed first and opened last, so it alone says whether the cluster is retired.
 */
import type { StreamInfo } from '@nats-io/jetstream'
import type { ClusterConnection } from '../connection/connection.ts'
import type { Names } from '../connection/names.ts'

/** A token of the subjects on which a closed stream listens. */
const RETIRED = 'retired'
const RUN_KEY = 'perdure.retiredBy'

export function isClosed({ config }: StreamInfo): boolean {
  // The search skips the first token, since that is the cluster's name, which may be 'retired' too.
  return config.subjects?.some(subject => subject.split('.').includes(RETIRED, 1)) === true
}

export function retiredMessage({ name }: Names): string {
  return (
    `cluster '${name}' is retired, and accepts nothing: use the one that was restored from its last backup. ` +
    "If there is none, repeat 'perdure backup --retire', or undo it with 'perdure unretire'"
  )
}

export interface RetirementState {
  readonly isRetired: boolean
  readonly isLogClosed: boolean
  /** The run of `backup --retire` that has closed the cluster, or last continued that work. */
  readonly runId: string | undefined
  readonly lastCommand: number
}

/** Closes and opens the two streams. Each change can be repeated. */
export class StreamGates {
  readonly #streams: ClusterConnection['jsm']['streams']
  readonly #names: Names

  constructor(connection: ClusterConnection, names: Names) {
    this.#streams = connection.slow.jsm.streams
    this.#names = names
  }

  async read(): Promise<RetirementState> {
    const log = await this.#streams.info(this.#names.journalStream)
    const commands = await this.#streams.info(this.#names.commandsStream)
    return {
      isRetired: isClosed(commands),
      isLogClosed: isClosed(log),
      runId: commands.config.metadata?.[RUN_KEY] || undefined,
      lastCommand: commands.state.last_seq,
    }
  }

  closeCommands(runId: string): Promise<void> {
    return this.#updateCommands(RETIRED, runId)
  }

  /** Makes the log refuse all commits. It still takes the message that marks the cut of a backup. */
  async closeLog(): Promise<void> {
    const { name, journalStream } = this.#names
    // Nobody publishes on the first subject. It is only there for `isClosed` to find.
    await this.#streams.update(journalStream, { subjects: [`${name}.j.${RETIRED}`, `${name}.j.*.*.cut`] })
  }

  async open(): Promise<void> {
    const { name, journalStream } = this.#names
    await this.#streams.update(journalStream, { subjects: [`${name}.j.>`] })
    await this.#updateCommands('cmd', '')
  }

  /**
   * Makes the command stream listen on `<name>.<token>.*.*`. Commands are published with the token `cmd`, so any other
   * token closes the stream. An empty `runId` clears the recorded run.
   */
  async #updateCommands(token: string, runId: string): Promise<void> {
    const { name, commandsStream } = this.#names
    const { config } = await this.#streams.info(commandsStream)
    const src = `${name}.${token}.*.*`
    await this.#streams.update(commandsStream, {
      subjects: [src],
      subject_transform: config.subject_transform && { ...config.subject_transform, src },
      metadata: { ...config.metadata, [RUN_KEY]: runId },
    })
  }
}
