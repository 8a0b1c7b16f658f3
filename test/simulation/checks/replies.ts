/** Checks the answers that clients received against the journal. */

import { digest } from '#actors/codec/digest.ts'
import type { Address } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { ActorSnapshot } from '#actors/model/logic.ts'
import { runToCompletion } from '#journal/index.ts'
import { checkReplay, replayTo, snapshotOf } from '#runtime/core/engine/index.ts'
import type { ClientReply, Submission } from '../clients.ts'
import type { DurableModel } from '../durable-model.ts'
import type { Evidence, ShardEvidence } from './evidence.ts'

export function checkReplies(evidence: Evidence): void {
  const applied = new Map<string, JournalEntry[]>()
  for (const entry of evidence.shards.flatMap(({ durableModel }) => durableModel.entries)) {
    if (entry.command.sender !== undefined || entry.outcome === 'held') continue
    const name = `${entry.address} ${entry.command.commandId}`
    applied.set(name, [...(applied.get(name) ?? []), entry])
  }
  for (const given of evidence.given)
    checkOrder(evidence, given, applied.get(`${given.address} ${given.order.id}`) ?? [])
  checkSequence(evidence)
  for (const { durableModel } of evidence.shards) checkRedriven(durableModel, evidence.fail)
}

/** A dead letter is redriven at most once, however often that was requested. */
function checkRedriven(durableModel: DurableModel, fail: Evidence['fail']): void {
  const letters = durableModel.entries.flatMap(entry => entry.command.redriven ?? [])
  for (const [at, letter] of letters.entries())
    if (letters.indexOf(letter) !== at) fail(`letter ${letter} was redriven twice`)
}

function checkOrder(evidence: Evidence, given: Submission, entries: readonly JournalEntry[]): void {
  const { fail } = evidence
  const { order, answers, refused, abandoned } = given
  const name = `${order.id} to ${given.address}`
  const first = entries.filter(entry => entry.command.redriven === undefined)
  const whole = entries.filter(entry => entry.outcome !== 'failed')
  // A refused command leaves its id free, so each repeat of it fails anew.
  const mayRepeat = whole.length === 0 && given.wantsNoReply !== true
  if ((first.length > 1 && !mayRepeat) || whole.length > 1)
    fail(`${name} was applied ${entries.length} times`)
  if (answers.length === 0 && refused === undefined && !abandoned && given.wantsNoReply !== true)
    fail(`${name} was never answered`)
  if (refused !== undefined) checkRefusal(evidence, given, entries)
  const [entry] = entries
  for (const answer of answers) {
    if (entry === undefined) return fail(`${name} was answered, and is not in the history`)
    if (answer.position !== entry.position)
      fail(`${name} is at position ${entry.position}, and was answered at ${answer.position}`)
    if (answer.created === false) fail(`${name} found an actor that nobody else started`)
    if (entry.outcome === 'failed') fail(`${name} failed, and was answered as if it had not`)
  }
  checkSeen(evidence, name, answers, entries)
  if (answers.filter(answer => !answer.duplicate).length > 1)
    fail(`${name} was answered twice as if for the first time`)
}

function checkRefusal(
  { of, fail }: Evidence,
  { order, address, refused }: Submission,
  entries: readonly JournalEntry[],
): void {
  const { intent, id } = order
  const event = 'event' in intent ? intent.event.type : 'start'
  // An actor that has ended refuses events.
  const isLate = event !== 'start' && of(address).durableModel.records.get(address)?.status !== 'active'
  const expected =
    event === 'BOOM' || event === 'KILL'
      ? 'StepFailed'
      : (event === 'DANCE' || isLate) && refused !== 'NotFound'
        ? 'NotHandled'
        : 'NotFound'
  if (refused !== expected || (expected === 'NotFound' && !['account', 'job', 'tour'].includes(intent.to)))
    fail(`${id} (${event}) was refused with ${refused}`)
  if (expected === 'StepFailed') {
    // An actor that was never created has no history: if its first command is given up, only a dead letter remains.
    const isKept = entries.length === 0 && of(address).durableModel.buried.has(`${address} ${id}`)
    if (!isKept && entries[0]?.outcome !== 'failed') fail(`${id} failed, and the history does not say so`)
  } else if (entries.length > 0) fail(`${id} was refused with ${refused}, and was applied`)
}

/** Each snapshot that a client received equals the state folded from the history. */
function checkSeen(
  { of, fail }: Evidence,
  name: string,
  answers: readonly ClientReply[],
  [entry]: readonly JournalEntry[],
): void {
  const shown = answers.flatMap(answer => answer.seen ?? [])
  if (entry === undefined || shown.length === 0) return
  const { address, seq } = entry
  const then = snapshotAfter(address, seq, of(address))
  if (then === undefined) return fail(`${name}: entry ${seq} cannot be folded`)
  const expected = digest([then.value, then.context, then.status])
  for (const seen of shown) {
    if (seen.seq !== seq) fail(`${name} became entry ${seq}, and was shown entry ${seen.seq}`)
    if (digest([seen.value, seen.context, seen.status]) !== expected)
      fail(`${name} was shown a state that the history does not lead to`)
  }
}

/** An actor's commands were applied in the order of their answers and, within one process, in the order they were sent. */
function checkSequence({ given, of, fail }: Evidence): void {
  const byActor = new Map<string, ClientReply[]>()
  for (const one of given)
    for (const answer of one.answers)
      if (!answer.duplicate && answer.created !== false)
        byActor.set(one.address, [...(byActor.get(one.address) ?? []), answer])
  for (const [address, answers] of byActor) {
    const { durableModel } = of(address)
    for (const a of answers)
      for (const b of answers) {
        if (a.position <= b.position) continue
        const [first, second] = [
          durableModel.entries[b.position - 1]?.seq,
          durableModel.entries[a.position - 1]?.seq,
        ]
        if (a.step < b.step) fail(`${address}: entry ${second} was answered before entry ${first}`)
        if (a.process === b.process && a.sentStep < b.sentStep)
          fail(`${address}: entry ${second} was given before entry ${first}`)
      }
  }
}

function snapshotAfter(address: Address, seq: number, { service }: ShardEvidence): ActorSnapshot | undefined {
  const now = service.readSync(address)
  if (now === undefined || now.seq === seq) return now?.snapshot
  if (now.seq < seq) return undefined
  const { history } = service
  const then = runToCompletion(checkReplay(replayTo(address, seq, history), history))
  return then && snapshotOf(then)
}
