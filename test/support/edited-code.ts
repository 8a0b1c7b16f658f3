/** A machine and a workflow that tests edit under their version, and a directory on which they deploy them in virtual time. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { type AnyStateMachine, createMachine } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { openJournal } from '#journal/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import { Bindings, checkDefinitions, verifyJournal, verifyWaiting } from '#runtime/core/engine/index.ts'
import {
  type ActivityOptions,
  type ActorDefinition,
  type AnyDefinition,
  activity,
  defineMachine,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

type Order = ActorDefinition<AnyStateMachine>

export const HOUR_MS = 3_600_000

/** With these fields, a step that keeps the state value gets a digest only by sampling. */
export const LARGE = { notes: 'x'.repeat(1024) }

export interface OrderEdit {
  readonly id?: string
  readonly actions?: object
  readonly context?: object
  readonly on?: object
  readonly open?: object
  readonly states?: object
  readonly policy?: ActivityOptions
  readonly actors?: object
  readonly options?: object
}

/** Its first attempt fails, and the second follows within half an hour. */
export function flakyCharge(policy: ActivityOptions = {}) {
  return activity(async ({ attempt }) => (attempt === 1 ? Promise.reject(new Error('down')) : 'charged'), {
    retry: { initialMs: '20m', maxMs: '20m' },
    ...policy,
  })
}

/** It is open for ten hours, and `PAY` charges it. */
export function orderWith({
  id = 'order',
  actions,
  context,
  on,
  open,
  states,
  policy,
  actors,
  options,
}: OrderEdit = {}): Order {
  const config = {
    id,
    context: { total: 5, address: { city: 'Oslo' }, ...context },
    initial: 'open',
    states: {
      open: { on: { PAY: 'charging', ...on }, after: { [10 * HOUR_MS]: 'expired' }, ...open },
      charging: { invoke: { src: 'charge', onDone: 'paid' } },
      paid: {},
      expired: {},
      ...states,
    },
  }
  const machine: AnyStateMachine = createMachine(config as never, {
    actors: { charge: flakyCharge(policy), ...actors },
    actions: { ...actions },
  })
  return defineMachine({ machine, type: 'order', version: '1', ...options })
}

export class Deploys {
  readonly path = mkdtempSync(join(tmpdir(), 'perdure-edits-'))
  readonly logged: string[] = []
  /** The stored format that the runtimes may write. */
  format = CURRENT_FORMAT
  runtime!: VirtualTimeRuntime
  #definition!: AnyDefinition
  #ids = 0

  constructor(t: TestContext) {
    t.after(async () => {
      await this.runtime?.stop()
      rmSync(this.path, { recursive: true, force: true })
    })
  }

  async deploy(definition: AnyDefinition, digestEvery = 1): Promise<void> {
    const now = this.runtime && new Date(this.runtime.clock.now()).toISOString()
    await this.runtime?.stop()
    const note = (_: object, message: string) => void this.logged.push(message)
    this.#definition = definition
    this.runtime = new VirtualTimeRuntime(
      {
        actors: [definition],
        now,
        logger: { warn: note, error: note },
        limits: { digestEvery },
        format: () => this.format,
      },
      {
        activity: source => source,
        journal: () => openJournal({ path: this.path, holder: { ...thisProcess(), since: 0 } }),
        isBusy: () => false,
        stalledMs: () => undefined,
      },
    )
    await this.runtime.advance(0)
  }

  /** Each test runtime would mint the same ids. */
  get id(): string {
    return `c-${++this.#ids}`
  }

  actor(key: string) {
    return this.runtime.actor(this.#definition as Order, key)
  }

  /** Starts the actor if need be. */
  async send(key: string, ...types: readonly string[]): Promise<void> {
    await this.actor(key).start(undefined, { id: this.id })
    for (const type of types) await this.actor(key).send({ type }, { id: this.id })
    await this.runtime.advance(0)
  }

  async state(key: string) {
    return (await this.actor(key).getSnapshot())!
  }

  /** The error with which the actor is suspended. */
  suspension(address: string): string {
    return this.runtime.engine.shard.journal.read(address)?.record.quarantine?.suspension?.error.message ?? ''
  }

  /** What `perdure verify` finds. */
  differences(definition = this.#definition): string[] {
    return this.#report(verifyJournal, definition).differences.map(({ actor, what }) => `${actor}: ${what}`)
  }

  /** What makes `perdure verify --strict` fail, and how many entries it has replayed. */
  strict(definition = this.#definition) {
    const {
      differences,
      replayedDifferently = [],
      notReplayed = [],
      entries,
    } = this.#report(verifyJournal, definition)
    return { differences, replayedDifferently, notReplayed, entries }
  }

  /** What `perdure verify --waiting` finds. */
  waiting(definition = this.#definition) {
    const { differences, missed = [] } = this.#report(verifyWaiting, definition)
    return { differences, missed }
  }

  /** The added timers that `perdure verify --waiting` says a deploy would begin. */
  reached(definition = this.#definition): string[] {
    return (this.#report(verifyWaiting, definition).reached ?? []).map(
      ({ actor, what }) => `${actor}: ${what}`,
    )
  }

  /** The actors that are listed as a problem, each with its error's message. */
  async problems(): Promise<string[]> {
    const { api } = this.runtime.engine
    const { problems } = await api.problems({})
    const pages = await Promise.all(problems.map(({ id }) => api.problemMembers({ id })))
    return pages.flat().map(({ address, error }) => `${address}: ${error?.message}`)
  }

  #report(verify: typeof verifyJournal, definition: AnyDefinition) {
    const journal = openJournal({ path: this.path, readOnly: true })
    try {
      const bindings = new Bindings([definition])
      checkDefinitions(bindings, journal)
      return verify(journal, bindings, limits)
    } finally {
      journal.close()
    }
  }
}
