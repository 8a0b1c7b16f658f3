/**
 * Compares workflows with the reference interpreter. Many seeds: `node dist/test/contracts/workflow-model/compare.js 50000`,
 * optionally followed by the first seed.
 */
import assert from 'node:assert/strict'
import { fileURLToPath } from 'node:url'
import { Random } from '../../simulation/random.js'
import { bindingsOf, EngineWorld } from './engine-world.js'
import { type ActorView, ReferenceWorld, type World } from './interpreter.js'
import { EVENT_TYPES, generateProgram, type Program, sourceOf } from './programs.js'

const INPUTS_MAX = 24
const INPUTS_AFTER_CANCEL_MAX = 12

/**
 * Runs the program of a seed with the same inputs: without a crash, with a crash before every step, and with a
 * cancellation before each input. Returns the number of runs.
 */
export function compareSeed(seed: number): number {
  const program = generateProgram(new Random(seed))
  const bindings = bindingsOf(program)
  const run = (crashChance: number, cancelAt?: number): number => {
    const random = new Random(seed + 1)
    const crashes = new Random(seed + (cancelAt ?? 0))
    const product = new EngineWorld(program, bindings, () => crashes.chance(crashChance))
    const worlds = [new ReferenceWorld(program), product] as const
    const inputs: string[] = []
    const inputsMax = cancelAt === undefined ? INPUTS_MAX : cancelAt + INPUTS_AFTER_CANCEL_MAX
    for (;;) {
      const [expected, found] = worlds.map(world => ({ log: world.takeLog(), actors: world.actors() }))
      if (JSON.stringify(found) !== JSON.stringify(expected))
        assert.fail(
          `seed ${seed}, after ${inputs.join('; ')}\nexpected ${JSON.stringify(expected)}\nfound    ${JSON.stringify(found)}\n${sourcesOf(program)}`,
        )
      if (expected!.actors.length === 0 || inputs.length === inputsMax) return inputs.length
      const input = inputs.length === cancelAt ? CANCEL : nextInput(expected!.actors, random, inputs.length)
      inputs.push(input.text)
      for (const world of worlds) input.give(world)
    }
  }
  const points = run(0)
  run(1)
  for (let cancelAt = 0; cancelAt < points; cancelAt++) run(0.25, cancelAt)
  return points + 2
}

interface Input {
  readonly text: string
  give(world: World): void
}

export const CANCEL: Input = { text: 'cancel', give: world => world.cancel() }

/** Events come often, so that many arrive before their `receive`. */
export function nextInput(actors: readonly ActorView[], random: Random, number: number): Input {
  const actor = random.between(0, actors.length - 1)
  const { name, activities, timers } = actors[actor]!
  const choice = random.between(0, activities.length + timers - 1)
  if (activities.length + timers === 0 || random.chance(0.45)) {
    const event = { type: random.pick(EVENT_TYPES), number }
    return { text: `${name} gets ${event.type}${number}`, give: world => world.send(actor, event) }
  }
  const timer = choice - activities.length
  if (timer >= 0) return { text: `timer ${timer} of ${name}`, give: world => world.fire(actor, timer) }
  const outcome = random.chance(0.3) ? { error: `failed${number}` } : { output: `output${number}` }
  return {
    text: `${activities[choice]} ends with ${JSON.stringify(outcome)}`,
    give: world => world.finish(actor, choice, outcome),
  }
}

function sourcesOf(program: Program): string {
  return [`${program.name} = ${sourceOf(program)}`, ...program.children.map(sourcesOf)].join('\n')
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [seeds = 500, first = 1] = process.argv.slice(2).map(Number)
  let runs = 0
  for (let seed = first; seed < first + seeds; seed++) runs += compareSeed(seed)
  console.log(`${seeds} programs, ${runs} runs: no difference`)
}
