/**
 * A member that hosts `till` actors. It prints its logs, and its shards whenever they change, as JSON lines. SIGUSR2
 * makes it ignore the expiry of its lease. Argument: a `TillProgram` as JSON.
 */
import { writeSync } from 'node:fs'
import { join } from 'node:path'
import { Membership } from '../../../cluster/index.js'
import type { ClusterMember } from '../../../runtime/hosts/member/cluster-member.js'
import { HistoryKeeper } from '../../../runtime/hosts/member/history/history-keeper.js'
import { createRuntime } from '../../../runtime/index.js'
import { faultTestLimits } from '../timeouts.js'
import { tally, tillOf } from './till.js'

export interface TillProgram {
  /** A directory that all members share, where their side effects are recorded. */
  readonly directory: string
  readonly cluster: {
    readonly servers: readonly string[]
    readonly name: string
    readonly member: string
    readonly shards: number
    readonly replicas: number
  }
}

export interface TillOutput {
  readonly owned?: readonly number[]
  readonly isBlind?: true
  readonly level?: 'warn' | 'error'
  readonly message?: string
  readonly facts?: {
    readonly shard?: number
    readonly error?: { readonly name: string; readonly message: string }
  }
}

const { directory, cluster } = JSON.parse(process.argv[2] ?? '{}') as TillProgram
const say = (logged: TillOutput) => writeSync(1, `${JSON.stringify(logged)}\n`)

/** After SIGUSR2 it assumes that it still owns its shards and defers membership changes, until the log fences it. */
const trust = { isBlind: false, unheard: [] as (() => void)[] }
process.on('SIGUSR2', () => {
  trust.isBlind = true
  say({ isBlind: true })
})
const { owns, onChange } = Membership.prototype
Membership.prototype.owns = function (...of) {
  return trust.isBlind || owns.apply(this, of)
}
const unlessBlind = (listener: () => void) => () =>
  trust.isBlind ? void trust.unheard.push(listener) : listener()
Membership.prototype.onChange = function (listener) {
  return onChange.call(this, unlessBlind(listener))
}
// The keeper of histories also makes the member compare its shards with the table.
const { start } = HistoryKeeper.prototype
HistoryKeeper.prototype.start = function (member) {
  return start.call(this, { ...member, onChange: unlessBlind(member.onChange) })
}
function see() {
  trust.isBlind = false
  for (const listener of trust.unheard.splice(0)) listener()
}

const log = (level: 'warn' | 'error') => (facts: NonNullable<TillOutput['facts']>, message: string) => {
  say({ level, facts, message })
  if (facts.error?.name === 'FencedError') see()
}
const runtime = (await createRuntime({
  actors: [tillOf(directory, cluster.member), tally],
  path: join(directory, cluster.member),
  logger: { warn: log('warn'), error: log('error') },
  control: false,
  limits: faultTestLimits,
  cluster,
})) as ClusterMember

let told = ''
setInterval(() => {
  const owned = [...runtime.owned].sort((a, b) => a - b)
  if (String(owned) !== told) say({ owned })
  told = String(owned)
}, 20)
say({ owned: [] })
process.on('SIGTERM', () => {
  void runtime.stop().then(() => process.exit())
})
