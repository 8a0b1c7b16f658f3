/**
 * Compares workflows with the reference interpreter. Many seeds: `node test/contracts/workflow-model/compare.ts 50000`,
 * optionally followed by the first seed.
 */
import assert from 'node:assert/strict'
import { fileURLToPath } from 'node:url'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { Random } from '#test/simulation/random.ts'
import { bindingsOf, EngineSystem } from './engine-system.ts'
import { type ActorView, MISTAKES, met, ReferenceSystem, type System } from './interpreter.ts'
import { charges, generateOrder } from './money.ts'
import { EVENT_TYPES, generateProgram, type Program, sourceOf } from './programs.ts'

const INPUTS_MAX = 24
const INPUTS_AFTER_CANCEL_MAX = 12
const DEPLOYS = 2
const FULL_RECORDS = 3

/** What a seed generates. The steps that runs have recorded in format 12 are replayed by that format's rules. */
const KINDS = ['any', 'order', 'format 12', 'any'] as const
type Kind = (typeof KINDS)[number]

/** The number of runs, and of those that each mistake has ended. */
export type Tally = Record<'runs' | keyof typeof MISTAKES, number>

/**
 * Runs the program of a seed with the same inputs: without a crash, with a crash before every step, with a
 * cancellation before each input, with deploys that change the input of an activity, and with a small `recordBytesMax`.
 * An operator retries failed compensations, and gives some calls their outcomes by `settle`.
 */
export function compareSeed(seed: number, tally: Tally, kind: Kind = KINDS[seed % KINDS.length]!): void {
  const isOrder = kind === 'order'
  const program = isOrder ? generateOrder(new Random(seed)) : generateProgram(new Random(seed))
  const format = kind === 'format 12' ? 12 : CURRENT_FORMAT
  const bindings = bindingsOf(program)
  const run = (crashChance: number, cancelAt?: number, deploy?: Deploy, bytesMax?: number): number => {
    tally.runs++
    const random = new Random(seed + 1)
    const crashes = new Random(seed + (cancelAt ?? 0))
    const operator = new Random(seed + (cancelAt ?? 0), 'operator')
    const product = new EngineSystem(program, bindings, () => crashes.chance(crashChance), format)
    if (bytesMax !== undefined) product.recordBytesMax = bytesMax
    else if (deploy === undefined && crashChance > 0) product.detours = operator
    const systems = [new ReferenceSystem(program, format === CURRENT_FORMAT), product] as const
    const inputs: string[] = []
    const inputsMax = cancelAt === undefined ? INPUTS_MAX : cancelAt + INPUTS_AFTER_CANCEL_MAX
    for (;;) {
      const [expected, found] = systems.map(system => ({ log: system.takeLog(), actors: system.actors() }))
      if (JSON.stringify(found) !== JSON.stringify(expected))
        assert.fail(
          `seed ${seed}, after ${inputs.join('; ')}\nexpected ${JSON.stringify(expected)}\nfound    ${JSON.stringify(found)}\n${sourcesOf(program)}`,
        )
      if (expected!.log.at(-1) === MISTAKES.again) tally.again++
      if (expected!.log.at(-1) === MISTAKES.input) tally.input++
      if (expected!.log.at(-1) === MISTAKES.bug) tally.bug++
      if (expected!.log.at(-1) === MISTAKES.restart) tally.restart++
      if (expected!.actors.length === 0 || inputs.length === inputsMax) return inputs.length
      const input =
        overflowOf(product.full) ??
        (inputs.length === cancelAt ? CANCEL : undefined) ??
        ((bytesMax ?? deploy) === undefined && operator.chance(0.5)
          ? retryOf(systems[0].retryable)
          : undefined) ??
        nextInput(expected!.actors, random, inputs.length)
      const deployed = inputs.length === deploy?.at ? deploy.changed : undefined
      inputs.push(deployed === undefined ? input.text : `a deploy changes ${deployed}, ${input.text}`)
      if (deployed !== undefined) for (const system of systems) system.deploy(deployed)
      try {
        input.give(product)
      } catch (cause) {
        throw new Error(`seed ${seed}, after ${inputs.join('; ')}\n${sourcesOf(program)}`, { cause })
      }
      if (!product.hasRefused) input.give(systems[0])
    }
  }
  const points = run(0)
  run(1)
  for (let cancelAt = 0; cancelAt < points; cancelAt++) run(0.25, cancelAt)
  // The labels of an order say which refund belongs to which charge, so no deploy changes them.
  const labels = isOrder ? [] : (sourcesOf(program).match(/(?<=inputOf\(')\w+/g) ?? [])
  const deploys = new Random(seed, 'deploys')
  for (let count = 0; count < DEPLOYS && points > 0 && labels.length > 0; count++)
    run(0.25, undefined, { at: deploys.between(0, points - 1), changed: deploys.pick(labels) })
  const sizes = new Random(seed, 'limits')
  for (let count = 0; count < FULL_RECORDS && points > 0; count++)
    run(0.25, count === 0 ? sizes.between(0, points) : undefined, undefined, sizes.between(100, 800))
}

interface Deploy {
  /** The number of inputs before it. */
  readonly at: number
  readonly changed: string
}

interface Input {
  readonly text: string
  give(system: System): void
}

export const CANCEL: Input = { text: 'cancel', give: system => system.cancel() }

function overflowOf(actor: number): Input | undefined {
  return actor < 0 ? undefined : { text: `actor ${actor} is full`, give: system => system.overflow(actor) }
}

function retryOf(actor: number): Input | undefined {
  return actor < 0 ? undefined : { text: `actor ${actor} is retried`, give: system => system.retry(actor) }
}

/** Events come often, so that many arrive before their `receive`. */
export function nextInput(actors: readonly ActorView[], random: Random, number: number): Input {
  const actor = random.between(0, actors.length - 1)
  const { name, activities, timers } = actors[actor]!
  const choice = random.between(0, activities.length + timers - 1)
  if (activities.length + timers === 0 || random.chance(0.45)) {
    const event = { type: random.pick(EVENT_TYPES), number }
    return { text: `${name} gets ${event.type}${number}`, give: system => system.send(actor, event) }
  }
  const timer = choice - activities.length
  if (timer >= 0) return { text: `timer ${timer} of ${name}`, give: system => system.fire(actor, timer) }
  const outcome = random.chance(0.3) ? { error: `failed${number}` } : { output: `output${number}` }
  return {
    text: `${activities[choice]} ends with ${JSON.stringify(outcome)}`,
    give: system => system.finish(actor, choice, outcome),
  }
}

function sourcesOf(program: Program): string {
  return [`${program.name} = ${sourceOf(program)}`, ...program.children.map(sourcesOf)].join('\n')
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [seeds = 500, first = 1] = process.argv.slice(2).map(Number)
  const tally = { runs: 0, again: 0, input: 0, bug: 0, restart: 0 }
  const failed: number[] = []
  for (let seed = first; seed < first + seeds; seed++)
    try {
      compareSeed(seed, tally)
    } catch (error) {
      failed.push(seed)
      console.error(`seed ${seed} has failed:`, error)
      process.exitCode = 1
    }
  const verdict = failed.length === 0 ? 'no difference' : `failed seeds: ${failed.join(', ')}`
  const { runs, again, input, bug } = tally
  console.log(
    `${seeds} programs, ${runs} runs, ${again} repeated steps, ${input} changed inputs, ${bug} bugs, ${JSON.stringify({ ...met, ...charges })}: ${verdict}`,
  )
}
