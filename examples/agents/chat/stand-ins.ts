/** What stands in for a model and for a payment provider, so that the example needs no key. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { NonRetryableError } from 'perdure'
import {
  type Answer,
  type ChatMessage,
  type ChatRequest,
  callsTools,
  reasons,
  says,
} from '../model-server.ts'
import { ORDER_TOTAL, type Refund } from './actors.ts'

type Payments = Record<string, { order: string; amount: number }>

/** Keeps the refunds in a file, by their keys. */
export function refundsIn(file: string): Refund {
  return (order, amount, key) => {
    const payments: Payments = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
    const paid = Object.values(payments).filter(payment => payment.order === order)
    const left = paid.reduce((rest, payment) => rest - payment.amount, ORDER_TOTAL)
    // A repeated attempt has the same key. If the model asks again, the key is new, so only the cap stops it.
    if (!(key in payments) && amount > left) throw new NonRetryableError(`only ${left} of this order is left`)
    writeFileSync(`${file}.new`, JSON.stringify({ ...payments, [key]: { order, amount } }))
    renameSync(`${file}.new`, file)
    return `refunded ${amount}`
  }
}

const ENDING =
  'I write slowly, so that you can reload this page, or kill the server and start it again. Either way you get this answer whole, and only once.'

const slowly = (start: string) => says(`${start} ${ENDING}`, () => sleep(150))

export function scripted({ messages }: ChatRequest): Answer {
  return continueCalls(messages) ?? answerCustomer(messages.at(-1)!)
}

/**
 * Goes on from the results of the latest tool calls, unless that has been done. Those results need not be the last
 * messages, since the customer or the staff may have written while a call waited.
 */
function continueCalls(messages: readonly ChatMessage[]): Answer | undefined {
  const index = messages.findLastIndex(message => message.tool_calls?.length)
  if (index === -1) return undefined
  const calls = messages[index]!.tool_calls!.map(call => call.function)
  const later = messages.slice(index + 1)
  const results = later.flatMap(({ role, content }) => (role === 'tool' ? content : [])).join(' ')
  // The customer's next message has kept these calls from running.
  if (results.includes('this call was not run'))
    return callsTools(...calls.map(call => [call.name, JSON.parse(call.arguments)] as const))
  if (results.includes('riskScore'))
    return reasons('The risk is low enough.', callsTools(['refund', { id: 'o-1', amount: ORDER_TOTAL }]))

  const ofRefund = results.includes('refunded') ? `I have refunded ${ORDER_TOTAL}.` : 'Nothing was refunded.'
  const report = calls[0]!.name === 'askSupervisor' ? `My supervisor says: ${results}.` : ofRefund
  // An answer that was stopped has only its beginning.
  const isReported = later.some(
    ({ role, content }) => role === 'assistant' && `${report} ${ENDING}`.startsWith(content ?? ''),
  )
  return isReported ? undefined : slowly(report)
}

function answerCustomer({ content }: ChatMessage): Answer {
  const text = JSON.stringify(content)
  if (/\brefund\b/i.test(text))
    return reasons(
      'This claim could be fraud, so I check its risk.',
      callsTools(['findOrder', { id: 'o-1' }], ['checkRisk', { id: 'o-1' }]),
    )
  if (/\bdiscount\b/i.test(text)) return callsTools(['askSupervisor', { question: 'May I give a discount?' }])
  const thanks = Array.isArray(content) ? 'Thank you for the file. ' : ''
  return slowly(`${thanks}Ask me for a refund or a discount, and the staff must decide.`)
}
