/** The former names of metrics and log fields, which dashboards and alerts may still use. */

/** The field of a log line that names a checkpoint, also under its former name. */
export function checkpointField(value: string | number): Record<string, string | number> {
  return { checkpoint: value, image: value }
}

const FORMER_PREFIXES = {
  perdure_unmaterialized_: 'perdure_unsettled_',
  perdure_cluster_append: 'perdure_cluster_flight',
  perdure_commit_bytes: 'perdure_batch_bytes',
  perdure_commit_commands: 'perdure_batch_commands',
}

/** Repeats each renamed metric of a scrape under its former name. */
export function withFormerNames(text: string): string {
  const repeated = Object.entries(FORMER_PREFIXES).flatMap(([prefix, former]) =>
    text
      .trimEnd()
      .split('\n\n')
      .filter(metric => metric.startsWith(`# HELP ${prefix}`))
      .map(metric => metric.replaceAll(prefix, former).replace(/^# HELP \S+ /, '$&Deprecated name. ')),
  )
  return text + repeated.map(metric => `\n${metric}\n`).join('')
}
