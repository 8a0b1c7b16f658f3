/** The code of the workflows. One follows the program in its input, and a wallet pays for each event. */
import type { Step, WorkflowSteps } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import { inlineNodes } from './inline.ts'
import {
  ACCOUNT,
  account,
  type activities,
  type Books,
  type Code,
  fulfilled,
  type Incoming,
  type Input,
  isToReject,
  itemReceipts,
  itemsOf,
  type Published,
  type Receipts,
  type Settings,
  throwIfBuggy,
} from './parts.ts'
import { type Node, PARTNERS } from './programs.ts'
import { followSaga } from './sagas.ts'

type Settled<Value> = Step<PromiseSettledResult<Value>[]>

/** The steps of the workflows. Each definition has those that its programs use. */
export type Steps = WorkflowSteps<ReturnType<typeof activities>, Input, Incoming, Books, Published> & {
  child(input: Input): Step<Receipts>
  children(inputs: Input[]): Settled<Receipts>
  agent(input: { prompt: string }): Step<{ text: string }>
  machine(input: Input): Step<Receipts>
  linked(start: { key: string; input: Input }): Step<Receipts>
}

export function* follow(
  steps: Steps,
  { program, secret, file }: Input,
  code: Code,
  settings: Settings,
  outside: Outside,
) {
  const { sleepMs } = settings
  const { booked, receipts } = steps.context
  let isClosed = secret === undefined

  function* pay(step: string, by = steps.pay): Step<void> {
    receipts[step] = yield* by(step)
  }

  /** A retry loop that yields the same step again. */
  function* payTwice(step: string): Step<void> {
    const call = steps.pay(step)
    try {
      receipts[step] = yield* call
    } catch {
      receipts[step] = yield* call
    }
  }

  /** Only one branch receives, so that one `CLOSE` ends all waits. */
  function* wait(mayReceive: boolean): Step<void> {
    if (isClosed || !mayReceive) return yield* steps.sleep(sleepMs)
    const event = yield* steps.receive(['NOTE', 'CLOSE'])
    isClosed = event.type === 'CLOSE'
    if (event.type === 'CLOSE') return
    yield* book(event)
  }

  /** These events follow no other of their client, so they may overtake. */
  function* choose(): Step<void> {
    const event = yield* steps.receive('NOTE', {
      where: one => one.isSlow || isToReject(one.name),
      until: new Date(Date.now() + sleepMs),
    })
    if (event !== undefined) yield* book(event)
  }

  /** @param step of a payment before the reply */
  function* book(event: Extract<Incoming, { type: 'NOTE' }>, step?: string): Step<void> {
    booked.push(event.name)
    steps.emit({ type: 'booked', name: event.name, secret })
    if (step !== undefined) yield* pay(step)
    if (isToReject(event.name)) steps.reject(event, new Error(`no to ${event.name}`))
    steps.reply(event, `booked ${event.name}`)
  }

  function* handle(name: string): Step<void> {
    const task = yield* steps.begin(function* () {
      for (;;) {
        const event = yield* steps.receive('NOTE')
        yield* book(event, `${name}.${event.name}`)
      }
    })
    yield* steps.receive('CLOSE')
    isClosed = true
    yield* task.stop()
  }

  /** A call that has failed may have taken the item too. */
  function* rent({ name, body }: Node, mayReceive: boolean): Step<void> {
    yield* wait(mayReceive)
    const [taken] = yield* steps.shield(steps.allSettled([steps.stock(`${name}.take`)]))
    try {
      receipts[`${name}.take`] = fulfilled(taken)
      yield* inTurn(body, mayReceive)
    } finally {
      yield* steps.shield(pay(`${name}.giveBack`, steps.stock))
    }
  }

  function* payout(name: string, mayReceive: boolean): Step<void> {
    const change = code.changes[name]
    if (change === 'step') yield* pay(`${name}.audit`, steps.stock)
    for (const partner of change === 'list' ? ['ann', ...PARTNERS] : PARTNERS) {
      const step = change === 'flag' ? `${name}.${partner}.euros` : `${name}.${partner}`
      yield* change === 'twice' ? payTwice(step) : pay(step)
      yield* wait(mayReceive)
    }
  }

  function* inTurn(nodes: readonly Node[], mayReceive: boolean): Step<void> {
    for (const node of nodes) {
      Object.assign(receipts, yield* one(node, mayReceive))
      throwIfBuggy(code, node.name)
    }
  }

  function inSaga(node: Node, mayReceive: boolean): Step<Receipts> {
    return followSaga(node, () => inTurn(node.body, mayReceive), steps, outside, settings)
  }

  function* inChildren(nodes: readonly Node[]): Step<Receipts> {
    const results = yield* steps.children(nodes.map(node => ({ program: [node] })))
    return Object.assign({}, ...results.map(fulfilled))
  }

  /** Returns the receipts that are not in the context yet, if there are any. */
  function* one(node: Node, mayReceive: boolean): Step<unknown> {
    const { kind, name, body } = node
    switch (kind) {
      case 'pay':
      case 'payOnce':
        return yield* pay(name, steps[kind])
      case 'step':
      case 'patientStep':
      case 'unstorable':
      case 'charge':
        return yield* inlineNodes(outside, code, settings)[kind](name)
      case 'saga':
      case 'givenUp':
      case 'tooLate':
        return yield* inSaga(node, mayReceive && kind !== 'tooLate')
      case 'file':
        return { [name]: yield* steps.file({ step: name, file: file! }) }
      case 'each':
        return itemReceipts(node, yield* steps.payEach(itemsOf(node)))
      case 'payout':
        return yield* payout(name, mayReceive)
      case 'send':
      case 'sendByRef':
        steps.sendTo(account(), { type: 'NOTE', name })
        return { [name]: 'sent' }
      case 'ask':
        yield* steps.ask({ key: ACCOUNT, event: { type: 'NOTE', name } })
        return { [name]: 'sent' }
      case 'call':
        return yield* callTeller(steps, name)
      case 'agent':
        return JSON.parse((yield* steps.agent({ prompt: name })).text)
      case 'wait':
        return yield* wait(mayReceive)
      case 'choose':
        return yield* mayReceive ? choose() : wait(false)
      case 'until':
        return yield* steps.sleep(new Date(Date.now() + sleepMs))
      case 'hold':
        try {
          yield* pay(`${name}.take`, steps.stock)
          return yield* inTurn(body, mayReceive)
        } finally {
          yield* steps.shield(pay(`${name}.giveBack`, steps.stock))
        }
      case 'rent':
        return yield* rent(node, mayReceive)
      case 'handler':
        return yield* mayReceive && !isClosed ? handle(name) : wait(false)
      case 'fill':
        for (let page = 0; page < 8; page++) yield* steps.load(undefined)
        return undefined
      case 'all':
        return void (yield* steps.all(
          body.map((branch, index) => inTurn([branch], mayReceive && index === 0)),
        ))
      case 'task': {
        const task = yield* steps.begin(inTurn(body.slice(0, 1), false))
        yield* inTurn(body.slice(1), mayReceive)
        return yield* task
      }
      case 'child':
      case 'machine':
        return yield* steps[kind]({ program: body })
      case 'children':
        return yield* inChildren(body)
      case 'linked':
        return yield* steps.linked({ key: name, input: { program: body } })
    }
  }

  if (code.changes[program[0]?.name ?? ''] === 'first') yield* pay(`${program[0]!.name}.audit`)
  yield* inTurn(program, true)
  return receipts
}

/** A rejection is final, so the caller goes on without a receipt. */
function* callTeller(steps: Steps, name: string): Step<Receipts> {
  try {
    return { [name]: yield* steps.callTeller({ key: 'teller', event: { type: 'NOTE', name } }) }
  } catch (error) {
    if ((error as { details?: { rejected?: true } }).details?.rejected) return {}
    throw error
  }
}

/** Pays for the calls of other workflows. */
export function* payForCallers(steps: Steps): Step<never> {
  for (let round = 0; round < 2; round++) {
    const event = yield* steps.receive('NOTE')
    try {
      steps.reply(event, yield* steps.pay(event.name))
    } catch (error) {
      steps.reject(event, error)
    }
  }
  return yield* steps.continueAsNew({ program: [] })
}

/** @param needsCurrency whether it relies on its schema for that, and overlooks other events */
export function* serve(steps: Steps, input: Input, code: Code, needsCurrency: boolean): Step<Receipts> {
  const { booked, receipts } = Object.assign(steps.context, structuredClone(input.books))
  for (let round = 0; round < 2; round++) {
    const event = yield* steps.receive(['NOTE', 'CLOSE'])
    if (event.type === 'CLOSE') return receipts
    if (needsCurrency && event.currency === undefined) continue
    booked.push(event.name)
    steps.emit({ type: 'booked', name: event.name, secret: input.secret })
    const step = `${steps.key}.${event.name}`
    receipts[step] = yield* steps.pay(step)
    throwIfBuggy(code, steps.key)
    if (isToReject(event.name)) steps.reject(event, new Error(`no to ${event.name}`))
    steps.reply(event, receipts[step])
  }
  return yield* steps.continueAsNew({ ...input, books: { booked, receipts } })
}
