/** What stands in for a model and for a payment provider, so that the example needs no key. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Answer, type ChatRequest, callsTools, reasons, says } from '../model-server.ts'
import { ORDER_TOTAL, type Refund } from './actors.ts'

type Payments = Record<string, { order: string; amount: number }>

/** Keeps the refunds in a file, by their keys. */
export function refundsIn(file: string): Refund {
  return (order, amount, key) => {
    const payments: Payments = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
    const paid = Object.values(payments).filter(payment => payment.order === order)
    const left = paid.reduce((rest, payment) => rest - payment.amount, ORDER_TOTAL)
    // A repeated attempt has the same key. If the model asks again, the key is new, so only the cap stops it.
    if (!(key in payments) && amount > left) return `refused: only ${left} of this order is left`
    writeFileSync(`${file}.new`, JSON.stringify({ ...payments, [key]: { order, amount } }))
    renameSync(`${file}.new`, file)
    return `refunded ${amount}`
  }
}

export function scripted({ messages }: ChatRequest): Answer {
  const { role, content } = messages.at(-1)!
  const text = JSON.stringify(content)
  const slowly = (start: string) =>
    says(
      `${start} I write slowly, so that you can reload this page, or kill the server and start it again. Either way you get this answer whole, and only once.`,
      () => sleep(150),
    )
  if (role === 'tool' && text.includes('riskScore'))
    return reasons('The risk is low enough.', callsTools(['refund', { id: 'o-1', amount: ORDER_TOTAL }]))
  const lastCall = messages.at(-2)?.tool_calls?.[0]?.function.name
  if (role === 'tool' && lastCall === 'askSupervisor') return slowly(`My supervisor says: ${content}.`)
  if (role === 'tool')
    return slowly(text.includes('refunded') ? 'I have refunded 80.' : 'Nothing was refunded.')
  if (/\brefund\b/i.test(text))
    return reasons(
      'This claim could be fraud, so I check its risk.',
      callsTools(['findOrder', { id: 'o-1' }], ['checkRisk', { id: 'o-1' }]),
    )
  if (/\bdiscount\b/i.test(text)) return callsTools(['askSupervisor', { question: 'May I give a discount?' }])
  const thanks = Array.isArray(content) ? 'Thank you for the file. ' : ''
  return slowly(`${thanks}Ask me for a refund or a discount, and the staff must decide.`)
}
