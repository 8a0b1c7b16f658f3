/** A conversation with more text than an actor's state may hold. The model gets the newest part, and all of it can be read back. */
import { createRuntime } from 'perdure'
import { chatMessages, defineAgent } from 'perdure/agents'
import { says } from './model-server.ts'
import { setup } from './setup.ts'

const DAYS = 100

await using example = await setup(() => says('Today we practise the past tense. '.repeat(400)))
const { model, path } = example

const tutor = defineAgent({
  type: 'tutor',
  version: '1',
  model,
  instructions: 'You teach Spanish.',
  historyTokens: 8_000,
})

await using runtime = await createRuntime({ actors: [tutor], path })
const chat = runtime.actor(tutor, 'ann')
const untilAnswered = { until: 'idle', timeoutMs: 600_000 }
await chat.start(undefined, untilAnswered)

const asked = (await chatMessages(chat)).filter(message => message.role === 'user').length
for (let day = asked + 1; day <= DAYS; day++) {
  const { snapshot } = await chat.ask(
    { type: 'MESSAGE', message: `The lesson for day ${day}, please` },
    untilAnswered,
  )
  if (snapshot.context.error !== undefined) throw new Error(snapshot.context.error.message)
}

const size = (messages: object[]) =>
  `${messages.length} messages, ${Math.round(JSON.stringify(messages).length / 1_000)} KB`
console.log(
  `${size(await chatMessages(chat))}; in the state: ${size((await chat.getSnapshot())!.context.messages)}`,
)
