/**
 * The parts of the soak. A part is a series of rounds, and a round follows from its seed alone. `.github/workflows/soak.yml` names each part.
 *
 * - `minutes`: its default budget.
 * - `seeds`: how many seeds a round takes, beginning with its own.
 * - `isAlone`: load would disturb it, so one round runs at a time.
 * - `check`: the arguments of `node` for a program that fails, and says why, if the machine cannot run the part.
 * - `round`: the arguments of `node` for a seed, and further environment variables.
 */
import { listTests, SUITES } from './suites.mjs'

const TROUBLES = 'test/integration/cluster/routine-trouble.test.ts'
const inSuite = name => path => SUITES[name].some(({ takes }) => takes(path))
const inServers = pattern => path => inSuite('servers')(path) && pattern.test(path)

export const PARTS = {
  layers: files(60, inSuite('layers')),
  integration: files(60, inServers(/^test\/integration\/(?!cluster\/)/)),
  cluster: files(60, inServers(/^test\/integration\/cluster\//)),
  scenarios: files(90, inServers(/^test\/(scenarios|released)\//)),
  takeovers: files(60, inSuite('takeovers')),
  leases: { ...files(30, path => inSuite('leases')(path) && path !== TROUBLES), isAlone: true },
  troubles: {
    minutes: 45,
    seeds: 1,
    isAlone: true,
    round: seed => ({ args: runnerOf(TROUBLES), env: { PERDURE_TROUBLE: String(seed) } }),
  },
  families: program(15, 100, (from, count) => `contracts/families/run.ts --seeds ${count} --from ${from}`),
  workflows: program(30, 50, (from, count) => `contracts/workflow-model/compare.ts ${count} ${from}`),
  fuzz: program(15, 10_000, (from, count) => `fuzz/run.ts --inputs ${count} --from ${from}`),
  ledger: program(60, 30, (from, count) => `ledger/run.ts --seeds ${count} --from ${from}`),
  life: program(15, 2, (from, count) => `scenarios/life/run.ts --seeds ${count} --from ${from}`),
  edits: program(15, 200, (from, count) => `scenarios/edits/run.ts --seeds ${count} --from ${from}`),
  'cluster-life': program(30, 1, seed => `scenarios/cluster-life/run.ts --from ${seed}`),
  chats: program(15, 200, (from, count) => `machines/agent/lives/run.ts --seeds ${count} --from ${from}`),
  simulation: program(
    60,
    20,
    (from, count) => `simulation/run.ts --workers 1 --seeds ${count} --from ${from}`,
  ),
  'cluster-simulation': program(
    30,
    10,
    (from, count) => `simulation/run.ts --cluster --workers 1 --seeds ${count} --from ${from}`,
  ),
  network: {
    ...program(75, 1, seed => `scenarios/network/run.ts --seed ${seed}`),
    check: ['test/scenarios/network/run.ts', '--check'],
  },
}

/** A round runs one test file with the soak's effort. Consecutive seeds take the files in turn. */
function files(minutes, takes) {
  let paths
  const round = seed => {
    paths ??= listTests().filter(takes)
    return { args: runnerOf(paths[seed % paths.length]) }
  }
  return { minutes, seeds: 1, round }
}

function program(minutes, seeds, commandOf) {
  return { minutes, seeds, round: seed => ({ args: `test/${commandOf(seed, seeds)}`.split(' ') }) }
}

function runnerOf(path) {
  return ['test/run.mjs', '--no-build', path]
}
