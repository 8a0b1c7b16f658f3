/** Checks activities against the outside world's records of their effects, and results against the history. */

import type { InvocationToken } from '#actors/model/command.ts'
import { attemptName, type DurableModel } from '../durable-model.ts'
import type { ExcursionContext } from '../machines/excursion.ts'
import type { JobContext, Receipt } from '../machines/job.ts'
import type { MailingContext } from '../machines/mailing.ts'
import type { TourContext, TourEvent } from '../machines/tour.ts'
import { actorsOf, type CommittedState, type Evidence } from './evidence.ts'

/** An attempt, ask or child has at most one result, and no result is applied after a task has succeeded. */
export function checkResults(durableModel: DurableModel, fail: Evidence['fail']): void {
  const seen = new Set<string>()
  const ended = new Set<string>()
  for (const { command, outcome } of durableModel.entries) {
    if (command.kind !== 'result' || command.outcome.status === 'snapshot' || outcome === 'held') continue
    const name = attemptName(command.token)
    if (seen.has(name)) fail(`the result of ${name} was applied twice`)
    seen.add(name)
    const task = taskName(command.token)
    if (ended.has(task)) fail(`${task} had a result already when that of ${name} was applied`)
    if (command.outcome.status === 'done') ended.add(task)
  }
}

function taskName(token: InvocationToken): string {
  return attemptName({ ...token, attempt: 0 })
}

export function checkWork(evidence: Evidence): void {
  const { effects, shards, fail } = evidence
  const requested = new Set(shards.flatMap(({ durableModel }) => [...durableModel.idempotencyKeys]))
  for (const key of [...effects.ledger.keys(), ...effects.printed.keys()])
    if (!requested.has(key)) fail(`the outside world did ${key}, which no commit ever asked for`)
  for (const [key, times] of effects.printed) if (times > 1) fail(`${key} was printed ${times} times`)
  const used = new Set<string>()
  for (const job of actorsOf<JobContext>(evidence, 'job')) checkJob(evidence, job, used)
  for (const { id, context, status } of actorsOf<MailingContext>(evidence, 'mailing')) {
    if (status !== 'done') fail(`${id} never ended: it is ${status}`)
    checkReceipts(evidence, id, context.receipts, used)
  }
  const excursions = new Map<string, string>()
  for (const { id, context, status } of actorsOf<ExcursionContext>(evidence, 'excursion')) {
    if (status === 'active' || !context.isOver) fail(`${id} never came to its end: it is ${status}`)
    checkReceipts(evidence, id, context.receipts, used)
    if (status === 'done') excursions.set(id, context.receipts[0]!.key)
  }
  for (const tour of actorsOf<TourContext>(evidence, 'tour')) {
    checkTour(evidence, tour, used)
    for (const { key, receipt } of tour.context.excursions)
      if (excursions.get(`excursion/${key}`) !== receipt)
        fail(`${tour.id} was told ${receipt} of ${key}, which ended in ${excursions.get(`excursion/${key}`)}`)
  }
}

function checkTour(
  evidence: Evidence,
  { id, context, value, status, durableModel }: CommittedState<TourContext>,
  used: Set<string>,
): void {
  const { fail } = evidence
  if (status !== 'done') return fail(`${id} never ended: it is ${JSON.stringify(value)}`)
  checkReceipts(evidence, id, context.receipts, used)
  const greetings = durableModel.entries.flatMap(({ address, command, outcome }) =>
    address === id && command.kind === 'message' && outcome === 'applied'
      ? [(command.event as unknown as TourEvent).id]
      : [],
  )
  if (greetings.join() !== context.heard.join())
    fail(`${id} was given the greetings ${greetings}, and received ${context.heard}`)
}

/** Each receipt matches the outside world's ledger and is held by only one actor. */
function checkReceipts(
  { effects, fail }: Evidence,
  id: string,
  receipts: readonly Receipt[],
  used: Set<string>,
): void {
  for (const { key, receipt } of receipts) {
    const effect = effects.ledger.get(key)
    if (effect?.receipt !== receipt)
      fail(`${id} holds '${receipt}' for ${key}, the outside world ${effect?.receipt}`)
    if (used.has(key)) fail(`${id} holds the receipt of ${key}, which another has too`)
    used.add(key)
  }
}

function checkJob(
  evidence: Evidence,
  { id, context, value, status }: { id: string; context: JobContext; value: unknown; status: string },
  used: Set<string>,
): void {
  const { effects, fail } = evidence
  const { receipts, failures, items, page } = context
  if (status !== 'done') return fail(`${id} never ended: it is ${JSON.stringify(value)}`)
  checkReceipts(evidence, id, receipts, used)
  const printed = /^page (.*)$/.exec(page)?.[1]
  if (printed !== undefined && effects.printed.get(printed) !== 1)
    fail(`${id} holds a page that was printed ${effects.printed.get(printed)} times`)
  if (value !== 'finished') return
  const errands = receipts.length + failures - items.length - 1
  if (errands !== 0 && errands !== 1)
    fail(`${id} has ${receipts.length} receipts and ${failures} failures for ${items.length} items`)
}
