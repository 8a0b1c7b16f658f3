/** A customer writes twice to the support agent, the second time while it thinks. You are the staff who approves. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { createRuntime } from 'perdure'
import { setup } from '../setup.ts'
import { defineSupport } from './machine.ts'

const ORDERS = [
  { id: 'o-1', customer: 'ann', cents: 8_000, status: 'lost' },
  { id: 'o-2', customer: 'ann', cents: 2_500, status: 'shipped' },
]

await using example = await setup()
const { model, path, positionals } = example
const texts =
  positionals.length > 0 ? positionals : ['Where are o-1 and o-2? Refund what is lost.', 'Thank you!']

const support = defineSupport(model, {
  findOrder: async (customer, id) => ORDERS.find(order => order.customer === customer && order.id === id),
  refund: (order, key) =>
    writeFile(join(path, `refund-${encodeURIComponent(key)}.json`), JSON.stringify(order)),
})

await using runtime = await createRuntime({ actors: [support], path })
const chat = runtime.actor(support, 'ann')
let unanswered = 0
for (const [index, text] of [...new Set(texts)].entries()) {
  console.log(`ann: ${text}`)
  await chat.send({ type: 'MESSAGE', text }, { id: `message-${index}` }) // the id makes a second run harmless
  unanswered++
}

const terminal = createInterface({ input: process.stdin })
const lines = terminal[Symbol.asyncIterator]()
for await (const { event } of chat.events({ after: '0' })) {
  if (event.type === 'replied') {
    console.log(`agent: ${event.text}`)
    if (--unanswered === 0) break
    continue
  }
  const { toolCallId, order } = event
  if (!(await chat.getSnapshot())?.can({ type: 'APPROVE', toolCallId })) continue // decided in an earlier run
  console.log(`Refund ${order.cents} cents for ${order.id}? [y/N]`)
  const { value: answer = '' } = await lines.next()
  await chat.send({ type: /^y/i.test(answer) ? 'APPROVE' : 'DENY', toolCallId })
}
terminal.close()
