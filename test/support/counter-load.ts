/** A steady load of asks on counters whose members run in child processes. It continues when members fail. */
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { Limits } from '#actors/limits/limits.ts'
import { ChildMembers } from './child-members.ts'
import { testLimits } from './timeouts.ts'

const PROGRAM = new URL('./counter-member.ts', import.meta.url)

/** The most unanswered asks of one load. Without a bound they would pile up on a slow machine. */
const UNANSWERED_MAX = 256

/** Asks at a constant rate and records each latency under the phase in which the ask began. Ends with the test. */
export class CounterLoad {
  readonly took = new Map<string, number[]>()
  readonly failures: unknown[] = []
  readonly asked = new Map<string, number>()
  phase: string
  readonly #counters: number
  readonly #everyMs: number
  #isOver = false

  /** @param setting `everyMs`: the interval between asks, whether or not earlier ones were answered, up to 256 in flight. */
  constructor(
    t: Pick<TestContext, 'after'>,
    setting: { readonly counters: number; readonly everyMs: number; readonly phase: string },
  ) {
    t.after(() => this.end())
    this.#counters = setting.counters
    this.#everyMs = setting.everyMs
    this.phase = setting.phase
  }

  async run(ask: (key: string) => Promise<unknown>): Promise<void> {
    const began = performance.now()
    const asks = new Set<Promise<void>>()
    for (let begun = 0; !this.#isOver;) {
      for (; begun * this.#everyMs < performance.now() - began && asks.size < UNANSWERED_MAX; begun++) {
        const one = this.#timed(`c-${begun % this.#counters}`, began + begun * this.#everyMs, ask)
        asks.add(one)
        void one.finally(() => asks.delete(one))
      }
      await delay(Math.max(1, began + begun * this.#everyMs - performance.now()))
    }
    await Promise.all(asks)
  }

  async #timed(key: string, beginAt: number, ask: (key: string) => Promise<unknown>): Promise<void> {
    const { phase } = this
    this.asked.set(key, (this.asked.get(key) ?? 0) + 1)
    try {
      await ask(key)
    } catch (error) {
      this.failures.push(error)
    }
    const took = this.took.get(phase)
    if (took === undefined) this.took.set(phase, [performance.now() - beginAt])
    else took.push(performance.now() - beginAt)
  }

  end(): void {
    this.#isOver = true
  }

  /** A latency quantile of a phase, in ms. `share` is from 0 to 1. */
  at(phase: string, share: number): number {
    const sorted = [...(this.took.get(phase) ?? [])].sort((a, b) => a - b)
    return Math.round(sorted[Math.floor((sorted.length - 1) * share)] ?? 0)
  }

  told(phase: string): string {
    const at = (share: number) => `${this.at(phase, share)} ms`
    const { length } = this.took.get(phase) ?? []
    return `${phase}: ${length} asks, p50 ${at(0.5)}, p99 ${at(0.99)}, longest ${at(1)}`
  }
}

/** Members that host counters, killed when the test ends. */
export function counterMembers(
  t: Pick<TestContext, 'after'>,
  cluster: { readonly name: string; readonly shards: number; readonly replicas?: number },
  limits: Partial<Limits> = {},
) {
  const members = new ChildMembers(t, PROGRAM)
  return {
    end: (member: string, signal: NodeJS.Signals) => members.end(member, signal),
    /** Resolves once the member has joined. */
    start: (member: string, servers: string | readonly string[]) =>
      members.start(member, {
        path: join(members.directory, member),
        limits: { ...testLimits, ...limits },
        cluster: { ...cluster, servers, member },
      }),
  }
}
