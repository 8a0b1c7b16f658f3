/** What happens in a round: a named scenario, or a sequence of faults that follows from a seed. */
import { Random } from '#test/simulation/random.ts'
import type { Layout } from './deployment.ts'
import type { FaultName } from './faults.ts'

/** A host, by what it does for the first shard before any fault. `named` is the one whose server is named with `+tls`. */
export type Role = 'owner' | 'standby' | 'third' | 'named'

export interface Strike {
  readonly fault: FaultName
  readonly role: Role
  /** In seconds since the first strike. */
  readonly at: number
  readonly seconds: number
}

export interface Plan {
  readonly layout: Layout
  readonly strikes: readonly Strike[]
  readonly modifiers: readonly string[]
  /** Whether verdicts must come again while the fault lasts. */
  readonly mustServe: boolean
}

/** Longer than a deposed NATS leader goes on answering. */
const FAULT_SECONDS = 30

const SCENARIOS: Record<string, Pick<Strike, 'fault' | 'role'> & { mayStopShop?: true }> = {
  control: { fault: 'none', role: 'third' },
  'owner-dies': { fault: 'die', role: 'owner' },
  'standby-dies': { fault: 'die', role: 'standby' },
  'third-dies': { fault: 'die', role: 'third' },
  'named-dies': { fault: 'die', role: 'named' },
  'owner-cut': { fault: 'cut', role: 'owner' },
  'standby-cut': { fault: 'cut', role: 'standby' },
  'third-cut': { fault: 'cut', role: 'third' },
  'owner-deaf': { fault: 'deafen', role: 'owner' },
  bridge: { fault: 'bridge', role: 'third' },
  flap: { fault: 'flap', role: 'owner', mayStopShop: true },
  loss: { fault: 'lose', role: 'owner' },
  delay: { fault: 'delay', role: 'owner' },
  forget: { fault: 'forget', role: 'owner' },
  gateway: { fault: 'blockGateway', role: 'owner' },
  clock: { fault: 'shiftClock', role: 'owner' },
  'nats-clock': { fault: 'shiftAllClocks', role: 'third', mayStopShop: true },
  'new-ip': { fault: 'renumber', role: 'third' },
}

const MODIFIERS = {
  leads: "the struck host's server leads every stream",
  follows: 'it leads none',
  attached: 'all members and clients are connected to that server',
  apart: 'none is',
  busy: 'a rush of large orders comes with the fault',
  shards: 'four shards on three members, instead of one on two',
  worker: 'a second cluster has a worker on the third host',
  tls: "mutual TLS, and members are given only one server's name",
}

const SOAKED = [
  ...Object.keys(SCENARIOS),
  'owner-dies+follows+apart',
  'owner-dies+leads+attached',
  'owner-dies+leads+attached+busy',
  'owner-cut+leads+attached',
  'standby-cut+leads+attached',
  'owner-cut+leads+90',
  'owner-dies+shards',
  'owner-cut+shards+leads',
  'owner-dies+worker+attached',
  'third-dies+worker',
  'third-cut+worker+attached',
  'owner-dies+tls',
  'named-dies+tls+attached',
]

export const USAGE = `A round is random-SEED, random-SEED+tls, or a scenario with any modifiers, such as owner-dies+leads+attached.
The scenarios are ${Object.keys(SCENARIOS).join(', ')}.
${Object.entries({ ...MODIFIERS, 90: `the fault lasts so many seconds, instead of ${FAULT_SECONDS}` })
  .map(([name, meaning]) => `  +${name.padEnd(10)}${meaning}`)
  .join('\n')}`

/** Even seeds take the scenarios in turn, and odd ones are random sequences, every other one with TLS. */
export function roundOf(seed: number): string {
  if (seed % 2 === 0) return SOAKED[(seed / 2) % SOAKED.length]!
  return seed % 4 === 3 ? `random-${seed}+tls` : `random-${seed}`
}

export function planOf(round: string): Plan | undefined {
  const [, seed, tls] = /^random-(\d+)(\+tls)?$/.exec(round) ?? []
  if (seed !== undefined) return generatePlan(new Random(Number(seed)), tls === undefined ? [] : ['tls'])
  const [name = '', ...modifiers] = round.split('+')
  const scenario = SCENARIOS[name]
  if (scenario === undefined || !modifiers.every(word => word in MODIFIERS || /^\d+$/.test(word)))
    return undefined
  const { fault, role, mayStopShop } = scenario
  const strikes = [{ fault, role, at: 0, seconds: Number(modifiers.find(Number) ?? FAULT_SECONDS) }]
  return { layout: layoutOf(modifiers), strikes, modifiers, mustServe: !mayStopShop }
}

/** The faults often overlap, so NATS may lose its majority, or be struck while it recovers. */
function generatePlan(random: Random, givenModifiers: readonly string[]): Plan {
  const modifiers = [
    ...givenModifiers,
    random.weighted({ '': 3, shards: 2, worker: 1 }),
    random.pick(['', 'leads']),
    random.pick(['', 'attached']),
    random.chance(0.15) ? 'busy' : '',
  ].filter(Boolean)
  const weights = {
    cut: 6,
    die: 4,
    deafen: 2,
    bridge: 2,
    flap: 2,
    forget: 2,
    renumber: 1,
    lose: 1,
    delay: 1,
    blockGateway: 1,
    shiftClock: 1,
  }
  const strikes: Strike[] = []
  const count = random.between(2, 4)
  for (let at = 0; strikes.length < count; at += random.between(2, 20)) {
    const fault = random.weighted(weights)
    // Its devices can be made only once.
    if (fault === 'delay') weights.delay = 0
    const role = random.weighted({ owner: 3, standby: 2, third: 1 })
    strikes.push({ fault, role, at, seconds: random.between(3, 35) })
  }
  return { layout: layoutOf(modifiers), strikes, modifiers, mustServe: false }
}

function layoutOf(modifiers: readonly string[]): Layout {
  const size = modifiers.includes('shards') ? { members: 3, shards: 4 } : { members: 2, shards: 1 }
  return { ...size, hasWorker: modifiers.includes('worker'), hasTls: modifiers.includes('tls') }
}
