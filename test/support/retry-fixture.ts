/** A shop whose services can be down, behind a gateway that deduplicates by idempotency key, and an operator who retries. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { type ActivityArguments, activity, type Runtime } from '#runtime/index.ts'
import { type TestRuntimeOptions, VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

export class Outside {
  /** The inputs for which a call fails before it takes effect. */
  readonly down = new Set<string>()
  /** The inputs for which a call takes effect and gets no response, until it is aborted. */
  readonly silent = new Set<string>()
  /** The input of every attempt, with its key. */
  readonly attempts: (readonly [input: string, key: string])[] = []
  readonly #applied = new Map<string, string>()
  #running = 0
  runningMax = 0

  activity(options: Parameters<typeof activity>[1] = {}) {
    return activity((call: ActivityArguments<string>) => this.#call(call), {
      retry: { attempts: 1 },
      ...options,
    } as never)
  }

  async #call({ input, idempotencyKey, signal }: ActivityArguments<string>): Promise<string> {
    this.attempts.push([input, idempotencyKey])
    this.runningMax = Math.max(this.runningMax, ++this.#running)
    await new Promise(setImmediate)
    this.#running--
    if (this.down.has(input)) throw new Error(input === 'notify' ? 'no mail server' : 'the service is down')
    if (!this.#applied.has(idempotencyKey)) this.#applied.set(idempotencyKey, input)
    if (this.silent.has(input))
      await new Promise((_, reject) =>
        signal.aborted
          ? reject(signal.reason)
          : signal.addEventListener('abort', () => reject(signal.reason)),
      )
    return `did ${this.#applied.get(idempotencyKey)}`
  }

  /** What has taken effect, sorted. */
  get done(): string[] {
    return [...this.#applied.values()].sort()
  }

  keysOf(input: string): string[] {
    return this.attempts.filter(([given]) => given === input).map(([, key]) => key)
  }

  repair(): void {
    this.down.clear()
    this.silent.clear()
  }
}

type Operated = Pick<Runtime, 'fetch' | 'batch'>
type Definition = Parameters<Runtime['batch']>[1]

let batches = 0

export async function getJson(runtime: Pick<Runtime, 'fetch'>, path: string) {
  return JSON.parse(await (await runtime.fetch(new Request(`http://localhost${path}`))).text())
}

/** Retries every failed actor of a type, as "Retry all" does. */
export async function retryAll(runtime: Operated, of: Definition) {
  const { problems } = await getJson(runtime, `/problems?type=${of.type}`)
  const counts = { applied: 0, left: 0, reason: undefined as string | undefined }
  for (const { id, kind } of problems) {
    if (kind !== 'failed') continue
    const batch = await runtime.batch(`retry-${++batches}`, of, { problem: id } as never, { retry: true })
    const { applied, failed } = await batch.output()
    counts.applied += applied
    counts.left += failed
    counts.reason ??= (await batch.getSnapshot())!.context.failure
  }
  return counts
}

/** At the end of the test, every history must replay to its record. */
export function runtimeFor(
  t: TestContext,
  actors: TestRuntimeOptions['actors'],
  { limits = {}, isCodeChanged = false } = {},
) {
  const runtime = new VirtualTimeRuntime({ actors, limits, logger: { warn() {}, error() {} } })
  t.after(async () => {
    const { journal, limits } = runtime.engine.service
    const { differences } = verifyJournal(journal, runtime.engine.bindings, limits)
    await runtime.stop()
    if (!isCodeChanged) assert.deepEqual(differences, [])
  })
  return runtime
}
