/**
 * The wide bench measures the CPU time of many operations, each on a small and on a large data directory. It looks for
 * costs that grow faster than their work, and for costs far above a baseline that does comparable work.
 */
import { join } from 'node:path'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import type { Bench } from '../bench.ts'
import { round } from '../statistics.ts'
import { GROUPS } from './groups.ts'
import { type Group, type Row, SIZE_FACTOR, Survey } from './survey.ts'

/** A row is marked above these ratios. */
const GROWTH_MAX = 2.5
const OF_BASELINE_MAX = 5

async function rowsOf(group: Group, size: number, path: string): Promise<Row[]> {
  await using ends = new AsyncDisposableStack()
  const server = group.isCluster && ends.adopt(await startNatsServer(), server => server.stop())
  const survey = ends.use(new Survey(path, server?.url))
  await survey.restart()
  await group.run(survey, size)
  return survey.rows
}

export const wideBench: Bench = {
  name: 'wide',
  question: 'which operations cost more as the data grows, or far more than their baseline',
  async *run({ directory, groups, scale = 1, progress }) {
    process.env.BENCH_COMMAND_LINE = new URL('../../../dist/bundle/main.js', import.meta.url).href
    const columns = ['µs, small', 'µs, large', 'growth', 'to its baseline', 'remark']
    const lines = columns.map(figure => ({ bench: 'wide', figure }) as Record<string, string | number>)
    for (const group of GROUPS.filter(({ name }) => groups?.includes(name) ?? true)) {
      const size = Math.ceil(group.size * scale)
      progress(`wide: ${group.name}, at ${size} and ${size * SIZE_FACTOR}`)
      const path = join(directory, group.name)
      await rowsOf(group, size, `${path}-warm-up`)
      const small = await rowsOf(group, size, `${path}-small`)
      const large = await rowsOf(group, size * SIZE_FACTOR, `${path}-large`)
      for (const [index, row] of large.entries())
        for (const [column, figure] of figuresOf(small[index]!, row, large).entries())
          lines[column]![`${group.name}: ${row.name}`] = figure
    }
    yield* lines
  },
}

function figuresOf(small: Row, large: Row, others: readonly Row[]): (string | number)[] {
  const growth = large.microseconds / small.microseconds
  const baseline = others.find(({ name }) => name === large.baseline)
  const ratio = baseline && large.microseconds / baseline.microseconds
  const remarks = [
    ...(growth > GROWTH_MAX ? ['grows'] : []),
    ...((ratio ?? 0) > OF_BASELINE_MAX ? [`far above '${large.baseline}'`] : []),
  ]
  return [
    ...[small.microseconds, large.microseconds, growth].map(round),
    ratio ? round(ratio) : '',
    remarks.join(', '),
  ]
}
