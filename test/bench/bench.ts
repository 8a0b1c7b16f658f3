/** The interface of a benchmark: a name, the question it answers, and a run that yields lines of figures. */

/** One measurement: its parameters and figures. Each name ends with its unit. Numbers are reported as measured. */
export type Line = Readonly<Record<string, Figure>>
export type Figure = string | number | boolean | null | readonly number[]

export interface BenchOptions {
  /** Length of a steady run, seconds. */
  readonly seconds: number
  /** Orders in flight at once; in the recovery bench, at the kill. The default depends on the bench. */
  readonly orders?: number
  /** The number of existing actors: idle ones, or orders of which a tenth is active. The default depends on the bench. */
  readonly actors?: number
  /** Entries of the one actor of the benches history and ids. */
  readonly entries: number
  /** For the growth bench: the dimension to vary (all if absent), and the largest size to measure. */
  readonly dimension?: string
  readonly most: number
  /** Whether NATS syncs each append. By default it does not, and the cluster bench measures both. */
  readonly syncAlways?: boolean
  /** The cases of the loads bench, or the kinds of work of the peers bench. */
  readonly cases?: readonly string[]
  /** The setups of the service bench; all if absent. */
  readonly setups?: readonly string[]
  /** The groups of the wide bench; all if absent. */
  readonly groups?: readonly string[]
  /** How often the loads bench measures each case. */
  readonly rounds?: number
  /** Multiplies the amount of work in the benches loads, peers, members, busy and wide. */
  readonly scale?: number
  /** For the benches members and deploy: the sizes of the cluster, and another built checkout. */
  readonly members?: readonly number[]
  readonly checkout?: string
  /**
   * For the cluster bench: whether to measure only the messaging baseline, the
   * number of shards, and the directory for CPU profiles of member and client.
   */
  readonly floor?: boolean
  readonly shards?: number
  readonly profiles?: string
  /** The file of payments for the fraud bench, or the backup of stored orders for the lost-disks bench. */
  readonly data?: string
  /** Where data directories are made; removed afterwards. */
  readonly directory: string
  /** Reports progress to the user. */
  progress(what: string): void
}

export interface Bench {
  readonly name: string
  /** The question it answers, in one line. */
  readonly question: string
  run(options: BenchOptions): AsyncIterable<Line>
}
