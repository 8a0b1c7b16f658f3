/**
 * A member that hosts `till` actors. It prints its logs, and its shards whenever they change, as JSON lines. SIGUSR2
 * makes it ignore the expiry of its lease. Argument: a `TillProgram` as JSON.
 */
import { writeSync } from 'node:fs'
import { join } from 'node:path'
import { Membership } from '#cluster/index.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { createRuntime } from '#runtime/index.ts'
import { faultTestLimits } from '../timeouts.ts'
import { tally, tillOf } from './till.ts'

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

/**
 * After SIGUSR2 it believes that it still owns its shards, until the log fences it. The member checks its ownership on many
 * occasions, so the answers are replaced, and not the notifications.
 */
let isBlind = false
process.on('SIGUSR2', () => {
  isBlind = true
  say({ isBlind })
})
const { owns, epochs } = Object.getOwnPropertyDescriptors(Membership.prototype)
Membership.prototype.owns = function (...of) {
  return isBlind || owns.value!.apply(this, of)
}
const lastEpochs = new Map<number, number>()
Object.defineProperty(Membership.prototype, 'epochs', {
  get() {
    if (!isBlind) lastEpochs.clear()
    for (const [shard, epoch] of epochs.get!.call(this)) lastEpochs.set(shard, epoch)
    return lastEpochs
  },
})

const log = (level: 'warn' | 'error') => (facts: NonNullable<TillOutput['facts']>, message: string) => {
  say({ level, facts, message })
  if (facts.error?.name === 'FencedError') isBlind = false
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
