/**
 * Plays the story of one seed: claims start and wait while their program is edited, rolled back and upgraded, and are
 * then approved or left to expire. Each claim must end as the manual says (claim.ts), or else have been reported by
 * `verify --waiting` and be listed among the problems.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { inspect, isDeepStrictEqual } from 'node:util'
import type { AnyStateMachine } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { Bindings, bindHistories, verifyWaiting } from '#runtime/core/engine/index.ts'
import type { ActorDefinition, AnyDefinition } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { Random } from '#test/simulation/random.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import { Claim } from './claim.ts'
import { drawEdit, drawInput, EDITS, firstCode, TIMEOUTS_MS } from './edits.ts'
import { type Code, contextPath, load, type Outside, sourceOf } from './program.ts'

export interface Told {
  readonly findings: readonly string[]
  /** What has become of each claim. */
  readonly endings: readonly string[]
  /** What has happened, with the source of each build. */
  readonly lines: readonly string[]
}

interface Call {
  readonly name: string
  readonly at: number
  readonly payment: Record<string, unknown> | undefined
}

/** A story on SQLite takes twice as long as one on the journal in memory. */
const SQLITE_EVERY = 10
const ROUND_MS = 1_000
/** With `keep`, a history of this many entries loses its first. */
const PRUNED_ENTRIES = 40

export async function playStory(seed: number): Promise<Told> {
  const story = new Story(seed)
  try {
    await story.play()
  } catch (error) {
    story.findings.push(`the story has failed: ${inspect(error)}`)
  } finally {
    await story.runtime.stop()
  }
  const { findings, endings, lines } = story
  return { findings, endings, lines }
}

/** The section "Fields that go unnoticed" lets a missing number fail the transition that computes with it. */
function isUnnoticedEdit(claim: Claim, error: string): boolean {
  return claim.missesEdits && /would be NaN/.test(error)
}

class Story {
  readonly findings: string[] = []
  readonly endings: string[] = []
  readonly lines: string[] = []
  readonly runtime: VirtualTimeRuntime
  readonly #random: Random
  readonly #claims: Claim[] = []
  readonly #calls = new Map<string, Call[]>()
  /** The builds that have been deployed, in order. */
  readonly #builds: Code[]
  #definition: AnyDefinition
  #additions = 0
  /** By address: why `verify --waiting` has said, before the last deploy, that an actor cannot continue. */
  #reported = new Map<string, string>()
  /** The actors that it has named in a note. */
  #noted = new Set<string>()
  /** By address: the error with which `problems` lists an actor. */
  #listed = new Map<string, string>()

  constructor(seed: number) {
    this.#random = new Random(seed, 'edits')
    this.#builds = [firstCode(this.#random)]
    this.#definition = load(this.#code, this.#outside)
    this.lines.push(sourceOf(this.#code))
    const inMemory = seed % SQLITE_EVERY === 0 ? undefined : new MemoryJournal()
    this.runtime = new VirtualTimeRuntime(
      { actors: [this.#definition], logger: { warn() {}, error() {} }, isFrozen: false },
      {
        activity: source => source,
        journal: (_, open) => inMemory ?? open(),
        isBusy: () => false,
        stalledMs: () => undefined,
      },
    )
  }

  get #code(): Code {
    return this.#builds.at(-1)!
  }

  readonly #outside: Outside = (address, name, payment) => {
    this.#calls.getOrInsert(address, []).push({ name, payment, at: this.runtime.now() })
  }

  #handle({ key }: Claim) {
    return this.runtime.actor(this.#definition as ActorDefinition<AnyStateMachine>, key)
  }

  async play(): Promise<void> {
    const random = this.#random
    for (let count = 0; count < 3; count++) await this.#start()
    if (this.#code.hasKeep) await this.#prune(this.#claims[0]!)
    for (let round = 1, rounds = random.between(1, 4); round <= rounds; round++) {
      await this.#live()
      await this.#deploy(this.#nextCode(round))
      if (random.chance(0.5)) await this.#start()
    }
    await this.#live()
    await this.#end()
  }

  async #start(): Promise<void> {
    const claim = new Claim(
      `c${this.#claims.length}`,
      drawInput(this.#code, this.#random),
      this.#code,
      this.runtime.now(),
    )
    this.lines.push(`${claim.key} starts with ${JSON.stringify(claim.input)}`)
    await this.#handle(claim).start(claim.input)
    await this.runtime.advance(0)
    this.#claims.push(claim)
  }

  async #prune(claim: Claim): Promise<void> {
    const handle = this.#handle(claim)
    const events = Array.from({ length: PRUNED_ENTRIES }, (_, line) => ({ type: 'ADD', cents: 0, line }))
    await Promise.all(events.map(event => handle.send(event)))
    await this.runtime.advance('2m')
    if (!(await this.#isPruned(claim)))
      this.findings.push(`'keep' has not removed the first entry of ${claim.key}`)
  }

  async #isPruned(claim: Claim): Promise<boolean> {
    const [first] = await Array.fromAsync(this.#handle(claim).history())
    return first!.seq !== 1
  }

  /** Lets clients and operators act on some of the claims that are not stopped. The other claims stay idle. */
  async #live(): Promise<void> {
    const random = this.#random
    for (const claim of this.#claims.filter(({ address }) => !this.#listed.has(address))) {
      const action = random.weighted({ idle: 8, add: 4, delay: 2, check: 1, fork: 1 })
      if (action === 'idle') continue
      if (action === 'add') await this.#add(claim)
      else if (action === 'delay') await this.#add(claim, random.pick([1.5, 10]) * ROUND_MS)
      else if (claim.isChecking) continue
      else if (action === 'fork') await this.#fork(claim)
      else if (claim.code.kind === 'machine') {
        this.lines.push(`${claim.key} gets CHECK`)
        await this.#handle(claim).send({ type: 'CHECK' })
        claim.isChecking = claim.hasUnknownTimes = true
        await this.#add(claim)
      }
    }
    await this.runtime.advance(ROUND_MS)
    if (random.chance(0.1)) {
      this.lines.push('the runtime crashes')
      await this.runtime.crash()
    }
    await this.#readProblems()
  }

  async #add(claim: Claim, delayMs?: number): Promise<void> {
    const { eventForm, eventSchema, kind } = claim.code
    const form = eventForm === 'either' ? this.#random.pick(['cents', 'amount'] as const) : eventForm
    // Equal events would count as double clicks.
    const number = ++this.#additions
    const event = form === 'text' ? { type: 'ADD', cents: `${number}` } : { type: 'ADD', [form]: number }
    this.lines.push(`${claim.key} gets ${JSON.stringify(event)}${delayMs ? ` in ${delayMs} ms` : ''}`)
    try {
      await this.#handle(claim).send(event, delayMs === undefined ? {} : { delayMs })
    } catch (error) {
      if (isUnnoticedEdit(claim, `${error}`)) return
      throw error
    }
    claim.balance += eventSchema === 'transforms' ? number * 100 : number
    if (delayMs !== undefined || claim.isChecking || kind === 'workflow') claim.storedForms.push(form)
  }

  async #fork(claim: Claim): Promise<void> {
    const fork = claim.fork(`c${this.#claims.length}`)
    this.lines.push(`${claim.key} is forked as ${fork.key}`)
    await this.#handle(claim).fork(fork.key)
    this.#claims.push(fork)
    this.#calls.set(fork.address, [...(this.#calls.get(claim.address) ?? [])])
    const reason = this.#reported.get(claim.address)
    if (reason !== undefined) this.#reported.set(fork.address, reason)
    if (this.#noted.has(claim.address)) this.#noted.add(fork.address)
  }

  /** Returns the build before the last, or the last with one or two edits. */
  #nextCode(round: number): Code {
    const earlier = this.#builds.at(-2)
    if (earlier?.version === this.#code.version && this.#random.chance(0.3)) {
      this.lines.push('the last deploy is rolled back')
      return earlier
    }
    let code = this.#code
    for (let count = this.#random.between(1, 2); count > 0; count--) {
      const name = drawEdit(code, this.#random)
      const edited = EDITS[name]!.apply(code, this.#random, 2 * round + count)
      // A new version is deployed by itself.
      const isNewVersion = edited.version !== code.version
      if (isNewVersion && code !== this.#code) break
      this.lines.push(`edit: ${name}`)
      code = edited
      if (isNewVersion) break
    }
    this.lines.push(sourceOf(code))
    return code
  }

  async #deploy(code: Code): Promise<void> {
    const isNewVersion = code.version !== this.#code.version
    if (code.hasKeep) for (const claim of this.#claims) claim.isPruned ||= await this.#isPruned(claim)
    this.#builds.push(code)
    this.#definition = load(code, this.#outside)
    this.#verify()
    if (this.#random.chance(0.15)) {
      this.lines.push('the new build is killed right after its start')
      this.runtime.engine.restart([this.#definition])
      for (let turns = this.#random.between(0, 3); turns > 0; turns--) await nextTurn()
    }
    // Unlike a takeover, a start after a crash cannot be refused.
    this.runtime.engine.restart([this.#definition])
    await this.runtime.advance(0)
    for (const claim of this.#claims) {
      if (claim.code.version === code.version) claim.follow(code, this.runtime.now())
      else claim.isWithoutVersion = code.previous === undefined
    }
    if (isNewVersion)
      for (const claim of this.#claims)
        if (claim.isWithoutVersion || this.#random.chance(0.7)) await this.#upgrade(claim)
    await this.#readProblems()
    for (const claim of this.#claims) {
      const reason = this.#reported.get(claim.address)
      // An actor with a stored event is suspended only when that event is delivered.
      if (reason !== undefined && !this.#listed.has(claim.address) && !claim.storedEventCause())
        this.findings.push(`${claim.key} is not listed after the deploy, although verify has said: ${reason}`)
    }
  }

  /** Runs the check of `perdure verify --waiting` with the build that is about to be deployed. */
  #verify(): void {
    const { journal } = this.runtime.engine.shard
    const bindings = new Bindings([this.#definition])
    bindHistories(bindings, journal)
    const { differences, missed = [] } = verifyWaiting(journal, bindings, limits)
    this.#reported = new Map(differences.map(({ actor, what }) => [actor, what]))
    this.#noted = new Set(missed.map(({ actor }) => actor))
  }

  /** Upgrades a claim, which must succeed exactly if the trial of `verify` says so. */
  async #upgrade(claim: Claim): Promise<void> {
    const { status, problem } = await this.runtime.engine.api.previewUpgrade({ address: claim.address })
    const refusal = await this.#handle(claim)
      .upgrade()
      .then(
        () => undefined,
        (error: Error) => error.message,
      )
    this.lines.push(`${claim.key} is ${refusal === undefined ? 'upgraded' : `not upgraded: ${refusal}`}`)
    if ((status === 'ready') !== (refusal === undefined))
      this.findings.push(
        `the trial of the upgrade of ${claim.key} says ${problem ?? status}, but ${refusal ?? 'it works'}`,
      )
    if (refusal !== undefined) return this.#checkRefusal(claim, refusal)
    await this.#adoptUnnoticedFees(claim)
    claim.hasStaleBalance ||= /data in '(balance|points)'/.test(this.#listed.get(claim.address) ?? '')
    claim.upgrade(this.#code)
    this.#reported.delete(claim.address)
    await this.runtime.advance(0)
  }

  /** A claim that has followed a declared rename must reach `migrate` with the new names. */
  #checkRefusal(claim: Claim, refusal: string): void {
    const { fields, states } = claim.code.renamed
    const isAboutName = (fields && /'points'/.test(refusal)) || (states && /\breview\b/.test(refusal))
    if (isAboutName && !this.#listed.has(claim.address))
      this.findings.push(`${claim.key} is not upgraded because of a rename: ${refusal}`)
  }

  /** Reads the problems. Each listed claim needs a cause in the manual, and `verify` must have reported it. */
  async #readProblems(): Promise<void> {
    const before = this.#listed
    this.#listed = await this.#problems()
    for (const claim of this.#claims) {
      const error = this.#listed.get(claim.address)
      if (error === undefined) continue
      claim.hasUnknownTimes = true
      if (!before.has(claim.address)) this.lines.push(`${claim.key} is listed: ${error}`)
      // For an actor whose version is missing, `verify` prints the trial of its upgrade instead.
      if (claim.isWithoutVersion || isUnnoticedEdit(claim, error)) continue
      if (claim.causeOfStop() === undefined)
        this.findings.push(`${claim.key} is stopped without a cause: ${error}`)
      else if (!this.#reported.has(claim.address))
        this.findings.push(`${claim.key} is stopped, but verify has not reported it: ${error}`)
    }
  }

  async #problems(): Promise<Map<string, string>> {
    const { api } = this.runtime.engine
    const { problems } = await api.problems({})
    const members = await Promise.all(problems.map(({ id }) => api.problemMembers({ id })))
    // A claim whose check waits for its second attempt is listed too, but is not stopped.
    const stopped = members.flat().filter(({ error }) => error?.message !== 'down')
    return new Map(stopped.map(({ address, error }) => [address!, `${error?.message}`]))
  }

  /** The manual allows both results for some fees, so the claim's context says which of them the claim has. */
  async #adoptUnnoticedFees(claim: Claim): Promise<void> {
    const fees = claim.code.fees.filter(({ name }) => claim.unnoticedFees.includes(name))
    if (fees.length === 0) return
    const { context } = (await this.#handle(claim).getSnapshot())!
    for (const fee of fees) {
      const value = contextPath(fee)
        .split('.')
        .reduce((part, name) => part[name], context)
      if (value === undefined) claim.fees[fee.name] = undefined
    }
  }

  async #end(): Promise<void> {
    // All delayed events are delivered, and all checks end.
    await this.runtime.advance('30s')
    await this.#readProblems()
    const errors = new Map<Claim, string>()
    const expiring = this.#claims.filter(
      ({ code }) => code.timeoutMs !== undefined && this.#random.chance(0.5),
    )
    for (const claim of this.#claims) {
      if (this.#listed.has(claim.address) || expiring.includes(claim)) continue
      await this.#adoptUnnoticedFees(claim)
      await this.#handle(claim)
        .send({ type: 'APPROVE' })
        .catch((error: Error) => errors.set(claim, error.message))
    }
    await this.runtime.advance(Math.max(...TIMEOUTS_MS))
    this.#listed = await this.#problems()
    for (const claim of this.#claims) {
      const error = this.#listed.get(claim.address) ?? errors.get(claim)
      if (error !== undefined) this.endings.push(this.#endingOfStopped(claim, error))
      else
        this.endings.push(
          expiring.includes(claim) ? this.#endingOfExpired(claim) : await this.#endingOfPaid(claim),
        )
    }
  }

  #endingOfStopped(claim: Claim, error: string): string {
    if (this.#calls.get(claim.address)?.some(({ name }) => name === 'pay'))
      this.findings.push(`${claim.key} has paid, and is stopped: ${error}`)
    if (/would be NaN/.test(error) && Number.isNaN(claim.payment().total)) {
      this.#checkNote(claim)
      return 'refused to pay NaN'
    }
    if (isUnnoticedEdit(claim, error)) return 'refused to pay NaN, after an unnoticed edit: its input is gone'
    const cause = claim.causeOfStop()
    const isReported = this.#reported.has(claim.address) || claim.isWithoutVersion
    if (cause === undefined || !isReported || !this.#listed.has(claim.address))
      this.findings.push(
        `${claim.key} has not ended, and was not both reported and listed with a cause: ${error}`,
      )
    return `stopped${cause?.isNeedless ? ' needlessly' : ''}: ${cause?.text}`
  }

  /** `verify` must name a claim that lacks a default of the definition's `input`. */
  #checkNote(claim: Claim): void {
    const lacksDefault = claim.missingFees().some(({ name }) => !claim.unnoticedFees.includes(name))
    if (
      lacksDefault &&
      claim.code.parser === 'definition' &&
      !claim.isMigrated &&
      !this.#noted.has(claim.address)
    )
      this.findings.push(`${claim.key} lacks a default, and verify has no note on that`)
  }

  #endingOfExpired(claim: Claim): string {
    const at = this.#calls.get(claim.address)?.find(({ name }) => name === 'expire')?.at
    const isExact = claim.dueAt !== 'unknown' && !claim.hasUnknownTimes
    if (at === undefined) this.findings.push(`${claim.key} has never expired`)
    else if (isExact && at !== claim.dueAt)
      this.findings.push(`${claim.key} has expired ${at - Number(claim.dueAt)} ms after its time`)
    return 'expired'
  }

  async #endingOfPaid(claim: Claim): Promise<string> {
    const { kind, lateSteps, paysInClosure } = claim.code
    const calls = this.#calls.get(claim.address) ?? []
    const paid =
      kind === 'store' ? (await this.#handle(claim).getSnapshot())?.context.paid : calls.at(-1)?.payment
    const expected = claim.payment()
    if (claim.hasStaleBalance && !isDeepStrictEqual(paid, expected))
      return 'paid too little: migrate has ignored the field for which the claim was listed'
    if (!isDeepStrictEqual(paid, expected))
      this.findings.push(`${claim.key} has paid ${inspect(paid)} instead of ${inspect(expected)}`)
    else if (Number.isNaN(expected.total) && !paysInClosure) this.findings.push(`${claim.key} has paid NaN`)
    const [made, due] = [calls.map(({ name }) => name), [...claim.steps, ...lateSteps, 'pay']]
    if (kind !== 'store' && !isDeepStrictEqual(made, due))
      this.findings.push(`${claim.key} has called ${made} instead of ${due}`)
    if (claim.missingFees().every(({ use }) => use === 'guarded')) return 'paid'
    this.#checkNote(claim)
    const how = Number.isNaN(expected.total) ? "NaN in a step's closure" : 'undefined is passed on'
    return `paid with a missing value: ${how}, ${this.#noted.has(claim.address) ? 'after' : 'without'} a note of verify`
  }
}
