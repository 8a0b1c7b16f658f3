/**
 * What the manual expects of one claim. Every rule here is a sentence of docs/guides/versions.md, new-version.md or
 * upgrade-actors.md, and none is taken from the runtime's code.
 */
import { type Code, type Fee, isDefault, LITERAL_CENTS } from './program.ts'

/** Why the manual lets a claim be stopped. A stop is needless if the new code would have been right for that claim. */
export interface Cause {
  readonly text: string
  readonly isNeedless: boolean
}

const needed = (text: string): Cause => ({ text, isNeedless: false })
const needless = (text: string): Cause => ({ text, isNeedless: true })

export const STORED_EVENT = needed('a stored event does not fit its schema')

function throwsOnPlaceholder({ parser, prelude }: Code): boolean {
  return parser === 'function' || prelude === 'validates' || prelude === 'Temporal'
}

function hidesFields(code: Code): boolean {
  return throwsOnPlaceholder(code) || code.prelude === 'branches'
}

function isConstant({ origin }: Fee): boolean {
  return origin === 'constant' || origin === 'nested'
}

export class Claim {
  readonly key: string
  readonly input: Record<string, unknown>
  /** The newest build of the claim's version. */
  code: Code
  /** The build with which the claim has started, or to which it was migrated. */
  first: Code
  /** All builds of its version since then. */
  builds: Code[]
  balance = 0
  /** The forms in which `ADD` events were stored. */
  storedForms: Code['eventForm'][] = []
  /** The value of each fee that the claim has met. It is undefined for a default that is never filled in. */
  fees: Record<string, number | undefined> = {}
  /** The fees that may be missing, by the section "Fields that go unnoticed". */
  unnoticedFees: string[] = []
  /** The steps that a workflow has taken before its wait. */
  steps: string[]
  /** When the claim expires. It is `unknown` if the manual gives no exact time. */
  dueAt: number | 'unknown' | undefined
  /** Whether the times of the claim's timers depend on when a call or a suspension ends. */
  hasUnknownTimes = false
  hasHadTimeout: boolean
  isChecking = false
  isFork = false
  isPruned = false
  isMigrated = false
  isWithoutVersion = false
  /** Whether the claim has lost its input under a function that hides its fields, so that any edit may go unnoticed. */
  missesEdits = false
  /** Whether a `migrate` has read the old name of a field, although the claim was listed for data under the new one. */
  hasStaleBalance = false

  constructor(key: string, input: Record<string, unknown>, code: Code, now: number) {
    this.key = key
    this.input = input
    this.code = this.first = code
    this.builds = [code]
    this.steps = code.earlySteps.map(({ name }) => name)
    this.dueAt = code.timeoutMs && now + code.timeoutMs
    this.hasHadTimeout = code.timeoutMs !== undefined
    for (const fee of code.fees) this.fees[fee.name] = this.#initialValue(fee)
  }

  get address(): string {
    return `claim/${this.key}`
  }

  get #cents(): number {
    if (this.code.shape === 'literal') return LITERAL_CENTS
    return Number(this.input.cents) * (this.code.hasTransforms ? 100 : 1)
  }

  #initialValue(fee: Fee): number {
    if (fee.origin === 'computed') return this.#cents * fee.cents
    return (this.input[fee.name] as number | undefined) ?? fee.cents
  }

  fork(key: string): Claim {
    const copy = new Claim(key, this.input, this.code, 0)
    return Object.assign(copy, structuredClone({ ...this }), { key, isFork: true })
  }

  /** Applies an edit, or a rollback, of the claim's version. */
  follow(code: Code, now: number): void {
    for (const fee of code.fees) {
      if (!(fee.name in this.fees))
        this.fees[fee.name] = this.#getsValue(fee) ? this.#initialValue(fee) : undefined
      const isAdded = !this.first.fees.some(({ name }) => name === fee.name)
      if (isAdded && hidesFields(code) && this.isPruned && !this.#keepsInput)
        this.unnoticedFees.push(fee.name)
    }
    this.#noteLostInput(code)
    if (code.timeoutMs === undefined) this.dueAt = undefined
    else if (this.dueAt === undefined) {
      // Only a machine's timer is promised to begin in full when a rolled back edit is deployed again.
      this.dueAt = code.kind === 'workflow' && this.hasHadTimeout ? 'unknown' : now + code.timeoutMs
      this.hasHadTimeout = true
    }
    this.code = code
    this.builds.push(code)
  }

  #noteLostInput(code: Code): void {
    this.missesEdits ||= hidesFields(code) && this.isPruned && !this.#keepsInput
  }

  /** A default reaches no running workflow, and a context only if the function names its field. */
  #getsValue(fee: Fee): boolean {
    const { kind, parser, isInHelper } = this.code
    const isOfInput = isDefault(fee) || fee.origin === 'fallback'
    if (isOfInput && parser === 'function' && isInHelper) return false
    return !isDefault(fee) || (kind !== 'workflow' && fee.origin === 'named')
  }

  /** Whether the claim has its own copy of its input, which a fork and `keep` leave alone. */
  get #keepsInput(): boolean {
    return hidesFields(this.first) && !this.isMigrated
  }

  upgrade(code: Code): void {
    this.#noteLostInput(code)
    const added = code.fees.at(-1)!
    this.fees[added.name] = added.cents
    this.hasUnknownTimes = true
    this.isWithoutVersion = false
    this.code = code
    if (code.kind === 'workflow') {
      // The new version's schema parses the run's input again.
      for (const fee of code.fees) this.fees[fee.name] ??= this.#initialValue(fee)
      return
    }
    this.isMigrated = true
    this.first = code
    this.builds = [code]
  }

  /** Why the present code may stop the claim, if it may. */
  causeOfStop(): Cause | undefined {
    if (this.isWithoutVersion) return needed('its version is missing')
    const misfit = this.code.kind === 'workflow' ? this.#changedSteps() : this.#undeclaredRename()
    return misfit ?? this.storedEventCause() ?? this.#missingInput() ?? this.#seemingRename()
  }

  storedEventCause(): Cause | undefined {
    const { eventForm } = this.code
    const fits = (form: Code['eventForm']) =>
      form === eventForm || (eventForm === 'either' && form !== 'text')
    return this.storedForms.every(fits) ? undefined : STORED_EVENT
  }

  #changedSteps(): Cause | undefined {
    const replayed = this.code.earlySteps.filter(
      ({ name, isPatched }) => !isPatched || this.steps.includes(name),
    )
    return `${replayed.map(({ name }) => name)}` === `${this.steps}`
      ? undefined
      : needed('its steps have changed')
  }

  #undeclaredRename(): Cause | undefined {
    const isRenamed = (part: 'balance' | 'review') =>
      this.builds.some(build => build[part] !== this.code[part])
    const isDeclared = (part: 'fields' | 'states') => this.builds.some(({ renamed }) => part in renamed)
    if (isRenamed('review') && !isDeclared('states')) return needed('a state was renamed without the option')
    if (isRenamed('balance') && !isDeclared('fields')) return needed('a field was renamed without the option')
    return undefined
  }

  #seemingRename(): Cause | undefined {
    const lacks = (code: Code, { name }: Fee) => !code.fees.some(fee => fee.name === name)
    const hasReplacedFee = this.builds.some(
      build => build.fees.some(fee => lacks(this.code, fee)) && this.code.fees.some(fee => lacks(build, fee)),
    )
    return hasReplacedFee && this.code.kind !== 'workflow'
      ? needless('a removed and an added field look like a rename')
      : undefined
  }

  #missingInput(): Cause | undefined {
    const { code, first } = this
    if (code.kind === 'workflow') return undefined
    const isInAllBuilds = ({ name }: Fee) =>
      this.builds.every(({ fees }) => fees.some(fee => fee.name === name))
    const added = code.fees.filter(fee => !isInAllBuilds(fee) && fee.origin !== 'unnamed')
    const hasLostInput = this.isMigrated || ((this.isFork || this.isPruned) && !this.#keepsInput)
    if (hasLostInput && added.some(fee => !isConstant(fee) || hidesFields(code)))
      return needless('a field needs an input that is gone')
    const hasTransforms = first.parser === 'definition' && first.hasTransforms
    if (hasTransforms && added.some(({ origin }) => origin === 'fallback'))
      return needless('a field needs a default, and the schema has a transform')
    return undefined
  }

  /** The fees that the code reads, and that the claim lacks. */
  missingFees(): Fee[] {
    return this.code.fees.filter(({ name }) => this.fees[name] === undefined)
  }

  payment(): Record<string, number | undefined> {
    const payment: Record<string, number | undefined> = {}
    let total = this.#cents + this.balance
    for (const { name, use } of this.code.fees) {
      const value = this.fees[name]
      if (use === 'passed') payment[name] = value
      else total += use === 'guarded' ? (value ?? 0) : Number(value)
    }
    return { total, ...payment }
  }
}
