/** A clerk changes an order for a customer. Its tools are the order's events, and it is offered only those that the order can take. */
import { createRuntime, defineMachine, type Runtime } from 'perdure'
import { chatMessages, defineAgent, eventTools } from 'perdure/agents'
import { assign, setup as machineSetup } from 'xstate'
import { z } from 'zod'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example

type OrderEvent =
  { type: 'CHANGE_ADDRESS'; address: string } | { type: 'CANCEL' } | { type: 'SHIP' } | { type: 'RETURN' }

const order = defineMachine({
  type: 'order',
  version: '1',
  machine: machineSetup({
    types: { input: {} as { address: string }, context: {} as { address: string }, events: {} as OrderEvent },
  }).createMachine({
    context: ({ input }) => ({ address: input.address }),
    initial: 'paid',
    states: {
      paid: {
        on: {
          CHANGE_ADDRESS: { actions: assign({ address: ({ event }) => event.address }) },
          CANCEL: 'canceled',
          SHIP: 'shipped',
        },
      },
      shipped: { on: { RETURN: 'returning' } },
      canceled: {},
      returning: {},
    },
  }),
})

const clerk = defineAgent({
  type: 'clerk',
  version: '1',
  model,
  instructions:
    'You are the clerk. Do what the customer asks for if you have a tool for it. If not, say what you can do.',
  // SHIP is not listed, so the model can never send it.
  tools: eventTools(key => runtime.actor(order, key), {
    CHANGE_ADDRESS: {
      description: 'Changes the delivery address',
      inputSchema: z.object({ address: z.string() }),
    },
    CANCEL: { description: 'Cancels the order' },
    RETURN: { description: 'Starts a return' },
  }),
})

await using runtime: Runtime = await createRuntime({ actors: [order, clerk], path })
const parcel = runtime.actor(order, 'o-1')
const chat = runtime.actor(clerk, 'o-1')

/** With its id, a message is applied once, also when this program runs again. */
async function ask(id: string, message: string): Promise<void> {
  await chat.send({ type: 'MESSAGE', message }, { id })
  await chat.waitFor('idle', { timeoutMs: '10m' })
}

await parcel.start({ address: '1 Main Street' })
await ask('move', 'I have moved. Please send it to 5 Mill Lane.')
await parcel.send({ type: 'SHIP' }, { id: 'ship' })
await ask('cancel', 'Please cancel my order.')

for (const { role, parts } of await chatMessages(chat))
  for (const part of parts) if (part.type === 'text') console.log(`${role}: ${part.text}`)
const { value, context } = (await parcel.getSnapshot())!
console.log(`The order is ${value}, to ${context.address}`)
