/** Checks commands that arrived through streams: those between shards, those that want no reply, and invalid ones. */
import type { Command } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { Submission } from '../clients.ts'
import type { Sent } from '../cluster/shared-streams.ts'
import type { Broken } from '../cluster/stream-clients.ts'
import { type Evidence, entriesOf } from './evidence.ts'

/** Messages to an actor in another shard are stepped exactly once, in the order they were sent. */
export function checkSends(evidence: Evidence, sent: readonly Sent[]): void {
  const { fail } = evidence
  const stepped = new Map<string, JournalEntry[]>()
  for (const { durableModel } of evidence.shards)
    for (const entry of durableModel.entries) {
      if (entry.command.sender === undefined || entry.outcome === 'held') continue
      const name = nameOf(entry.command)
      stepped.set(name, [...(stepped.get(name) ?? []), entry])
    }
  const last = new Map<string, number>()
  const times = new Map<string, number>()
  const commands = sent.flatMap(one => one.commands)
  for (const command of commands) times.set(nameOf(command), (times.get(nameOf(command)) ?? 0) + 1)
  for (const command of commands) {
    // A member uses one id for all the times that it leaves a shard, and sends only some of those commands by a stream.
    if (command.kind === 'operator' && command.order.type === 'away') continue
    const name = nameOf(command)
    const entries = (stepped.get(name) ?? []).filter(one => one.command.redriven === undefined)
    // A command sent outside a commit (a report on a detached attempt) may be sent again; its token identifies it.
    const most = times.get(name) ?? 0
    if (entries.length > most) fail(`${name} was sent ${most} times and stepped ${entries.length} times`)
    const [entry] = entries
    const isKept = evidence
      .of(command.target)
      .durableModel.buried.has(`${command.target} ${command.commandId}`)
    if (entry === undefined && !isKept && isWord(command)) fail(`${name} was sent and never stepped`)
    if (entry === undefined || !isWord(command)) continue
    const pair = `${command.sender} ${command.target}`
    if (entry.position < (last.get(pair) ?? 0)) fail(`${name} was stepped before what was sent before it`)
    last.set(pair, entry.position)
  }
}

/** Only plain messages must leave a trace: a stale result and a refused ask leave none. */
function isWord(command: Command): boolean {
  return command.kind === 'message' && command.ask === undefined
}

function nameOf({ commandId, sender, target }: Command): string {
  return `${commandId} from ${sender} to ${target}`
}

/** A refusal that goes only into a reply is lost if nobody waits for that reply: the command must be a dead letter too. */
export function checkUnwantedReplies(
  { of, fail }: Evidence,
  refused: Iterable<Submission>,
  broken: readonly Broken[],
): void {
  const commands = [
    ...[...refused].map(({ order, address }) => ({ commandId: order.id, target: address })),
    ...broken.filter(one => one.wantsNoReply && one.refused).map(one => one.command),
  ]
  for (const { commandId, target } of commands)
    if (!of(target).durableModel.buried.has(`${target} ${commandId}`))
      fail(`${commandId} to ${target} was refused in a reply that nobody waited for, and not kept`)
}

/** Every command that wants no reply is stepped or kept as a dead letter. */
export function checkNoReply(evidence: Evidence): void {
  for (const { order, address, wantsNoReply } of evidence.given) {
    if (wantsNoReply !== true) continue
    const entries = entriesOf(evidence, address).filter(
      ({ command, outcome }) => command.commandId === order.id && outcome !== 'held',
    )
    const letters = evidence.of(address).durableModel.buried.get(`${address} ${order.id}`) ?? 0
    if (entries.length + letters === 0) evidence.fail(`${order.id} to ${address} was stored and lost`)
    // An event that its actor has no transition for gets both an entry and a letter.
    const isApplied = entries.some(one => one.outcome === 'applied' && one.command.redriven === undefined)
    if (isApplied && letters > 0) evidence.fail(`${order.id} to ${address} was applied, and kept as a letter`)
  }
}

/** A command that failed validation is never stepped. It becomes a dead letter only if its sender wants no reply. */
export function checkBroken(evidence: Evidence, broken: readonly Broken[]): void {
  for (const { command, wantsNoReply } of broken) {
    const { commandId, target } = command
    if (entriesOf(evidence, target).some(entry => entry.command.commandId === commandId))
      evidence.fail(`${commandId} was refused at the door, and stepped`)
    const letters = evidence.of(target).durableModel.buried.get(`${target} ${commandId}`) ?? 0
    if (letters !== (wantsNoReply ? 1 : 0)) evidence.fail(`${commandId} is kept ${letters} times`)
  }
}
