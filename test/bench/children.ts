/**
 * The children bench: one parent with many children. It starts all with one event and stops all with one event; then it
 * starts, ends and stops them with one event each.
 */
import { join } from 'node:path'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { parent as fixture, limitsFor } from '#test/support/parent-machine.ts'
import type { Bench, Figure } from './bench.ts'
import { inFlight } from './in-flight.ts'
import { round } from './statistics.ts'

const SIZES = [1_000, 10_000, 50_000]
/** Steps for single children slow down as the children grow in number, so larger sizes skip them. */
const SINGLE_STEPS_MAX = 10_000
const AT_ONCE = 256

const parent = defineMachine({ machine: fixture.machine, version: '1', create: () => undefined })

export const childrenBench: Bench = {
  name: 'children',
  question: 'how long a parent takes over many children',
  async *run({ actors, directory, progress }) {
    for (const children of actors === undefined ? SIZES : [actors]) {
      progress(`children: ${children}`)
      yield { bench: 'children', children, ...(await measure(join(directory, String(children)), children)) }
    }
  },
}

async function measure(path: string, children: number): Promise<Record<string, Figure>> {
  const runtime = await createRuntime({
    actors: [parent],
    path,
    limits: { ...limitsFor(children), askTimeoutMs: 600_000 },
  })
  const { host } = (runtime as EmbeddedRuntime).shard
  const figures: Record<string, Figure> = {}
  const timed = async (name: string, work: () => Promise<unknown>) => {
    const began = performance.now()
    await work()
    await host.whenIdle()
    figures[name] = round((performance.now() - began) / 1000)
  }
  try {
    const together = runtime.actor(parent, 'together')
    await timed('startAllSeconds', () => together.send({ type: 'START_ALL', count: children }))
    await timed('stopAllSeconds', () => together.send({ type: 'STOP_ALL', count: children }))
    if (children > SINGLE_STEPS_MAX) return figures
    const single = runtime.actor(parent, 'single')
    const each = (type: 'START' | 'END' | 'STOP') => () =>
      inFlight(
        children,
        AT_ONCE,
        index => single.send({ type, index }),
        () => {},
      )
    await timed('startOneByOneSeconds', each('START'))
    await timed('endOneByOneSeconds', each('END'))
    await timed('stopOneByOneSeconds', each('STOP'))
    return figures
  } finally {
    await runtime.stop()
  }
}
