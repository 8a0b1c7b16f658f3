/**
 * A cluster member that runs a given version of Perdure, with actors that have children, delayed events, activities and
 * asks. Each line on stdin is a step number: it takes that step with all journeys through its own handles, and prints
 * the number of stamps of each.
 *
 * Argument: `VersionedMember` as JSON.
 */
import { createInterface } from 'node:readline'
import type { RuntimeOptions } from '#runtime/index.js'
import { KEYS, travelWith } from './journey.js'
import { TIMEOUT_MS } from './timeouts.js'

export interface VersionedMember {
  /** The URL of that version's `index.js`. */
  readonly version: string
  readonly options: Omit<RuntimeOptions, 'actors'>
}

const { version, options } = JSON.parse(process.argv[2] ?? '{}') as VersionedMember
const library = (await import(new URL(version).href)) as typeof import('#runtime/index.js')
const { journey, inn } = travelWith(library)
const runtime = await library.createRuntime({ control: false, ...options, actors: [journey, inn] })
const say = (line: string): boolean => process.stdout.write(`${line}\n`)
say('ready')

createInterface({ input: process.stdin }).on('line', line => {
  void Promise.all(KEYS.map(key => walked(key, Number(line))))
    .catch((error: Error) => error.stack)
    .then(stamps => say(JSON.stringify(stamps)))
})
process.on('SIGTERM', () => {
  void runtime.stop().then(() => process.exit())
})

/** Takes one step, and retries under the same id if a busy machine answers too slowly. */
async function walked(key: string, step: number): Promise<number> {
  const how = { id: `${key}-${step}`, start: { key }, until: 'resting', timeoutMs: TIMEOUT_MS } as const
  for (;;)
    try {
      const { snapshot } = await runtime.actor(journey, key).ask({ type: 'GO', step }, how)
      return snapshot.context.stamps.length
    } catch (error) {
      if ((error as { retryable?: boolean }).retryable !== true) throw error
    }
}
