/**
 * `npm run soak -- [PART…] [--minutes N] [--seed S]` runs the named parts of runner/soak-parts.mjs, or all of them, one after another.
 *
 * A part begins rounds until its budget is spent, and lets those finish that have begun. It runs at least one, so `--minutes 0` repeats the
 * round of a seed. Without `--seed`, it takes one from the clock.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { refuseTakenFlags } from './runner/npm-flags.mjs'
import { PARTS } from './runner/soak-parts.mjs'

/** Seeds are 32-bit integers, and a part counts up from its first. */
const SEED_MAX = 2_000_000_000
const USAGE = `usage: npm run soak -- [PART…] [--minutes N] [--seed S]
The parts are ${Object.keys(PARTS).join(', ')}.`

// Unlike Ctrl-C, this signal reaches no other process, and a round can take minutes.
const running = new Set()
process.once('SIGTERM', signal => {
  for (const child of running) child.kill(signal)
  process.kill(process.pid, signal)
})

process.chdir(join(import.meta.dirname, '..'))
try {
  const { names, minutes, seed } = readArguments()
  const failures = []
  for (const name of names) failures.push(...(await runPart(name, minutes ?? PARTS[name].minutes, seed)))
  if (failures.length > 0) {
    console.log(`\nTo repeat the failed rounds, on this commit:\n${failures.join('\n')}`)
    process.exitCode = 1
  }
} catch (error) {
  console.error(error.message)
  process.exit(1)
}

function readArguments() {
  refuseTakenFlags('npm run soak', ['minutes', 'seed'])
  const options = {
    minutes: { type: 'string' },
    seed: { type: 'string' },
    help: { type: 'boolean', short: 'h' },
  }
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  if (values.help) {
    console.log(USAGE)
    return { names: [] }
  }
  const { minutes, seed = String(1 + (Date.now() % (SEED_MAX / 2))) } = values
  const all = Object.keys(PARTS)
  for (const name of positionals)
    if (!all.includes(name)) throw new Error(`expected one of the parts ${all.join(', ')}, found '${name}'`)
  if (minutes !== undefined && !/^\d+(\.\d+)?$/.test(minutes))
    throw new Error(`--minutes: expected a number, found '${minutes}'`)
  if (!/^[1-9]\d*$/.test(seed) || Number(seed) > SEED_MAX)
    throw new Error(`--seed: expected a whole number from 1 to ${SEED_MAX}, found '${seed}'`)
  return {
    names: positionals.length > 0 ? positionals : all,
    minutes: minutes && Number(minutes),
    seed: Number(seed),
  }
}

/** @returns the command that repeats each failed round */
async function runPart(name, minutes, first) {
  const { seeds, isAlone, check, round } = PARTS[name]
  console.log(`npm run soak -- ${name} --minutes ${minutes} --seed ${first}`)
  if (check && spawnSync(process.execPath, check, { stdio: 'inherit' }).status !== 0)
    return [`npm run soak -- ${name}`]
  const began = performance.now()
  const minutesSpent = () => (performance.now() - began) / 60_000
  const failures = []
  let rounds = 0
  const work = async () => {
    while (rounds === 0 || minutesSpent() < minutes) {
      const seed = first + seeds * rounds++
      const { hasPassed, command, output } = await runRound(round(seed), seed)
      console.log(
        `\n${hasPassed ? 'passed' : 'FAILED'}: ${name}, seed ${seed}: ${command}\n${output.trimEnd()}`,
      )
      if (hasPassed) continue
      failures.push(`npm run soak -- ${name} --minutes 0 --seed ${seed}`)
      console.log(`To repeat it: ${failures.at(-1)}`)
    }
  }
  await Promise.all(Array.from({ length: isAlone ? 1 : availableParallelism() }, work))
  console.log(
    `\n${name}: ${rounds - failures.length} of ${rounds} rounds passed, in ${minutesSpent().toFixed(1)} min`,
  )
  return failures
}

/** Collects the output, since rounds run at the same time. */
async function runRound({ args, env }, seed) {
  const child = spawn(process.execPath, ['--enable-source-maps', ...args], {
    env: { ...process.env, PERDURE_TEST_EFFORT: 'soak', PERDURE_TEST_SEED: String(seed), ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  running.add(child)
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', text => {
      output += text
    })
  const [code, signal] = await once(child, 'close')
  running.delete(child)
  if (signal !== null) output += `ended by ${signal}`
  return { hasPassed: code === 0, command: `node ${args.join(' ')}`, output }
}
