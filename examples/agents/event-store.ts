/** A session's history as an event store: append to it, replay it exactly, roll it back to an earlier entry and continue from there. */
import { createRuntime, defineWorkflow } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example

const session = defineWorkflow({
  type: 'session',
  version: '1',
  types: { events: {} as { type: 'WISH'; text: string } },
  context: { wishes: [] as string[], plan: 'No plan' },
  actors: {
    plan: defineAgent({
      type: 'travel',
      version: '1',
      model,
      instructions: 'You are the travel agent. Plan a trip in one line.',
    }),
  },
  *run({ plan, receive, context }) {
    for (;;) {
      context.wishes.push((yield* receive('WISH')).text)
      context.plan = (yield* plan({ prompt: context.wishes.join('\n') })).text
    }
  },
})

await using runtime = await createRuntime({ actors: [session], path })
const trip = runtime.actor(session, 'trip')
await trip.start(undefined)

// Every command has an id, so a second run of this program repeats none.
const wish = (text: string) =>
  trip.ask({ type: 'WISH', text }, { id: text, until: '#WISH', timeoutMs: 600_000 })
// A reset frees the ids of the events that it undoes, so those must not be sent again.
let isRolledBack = false
for await (const { command } of trip.history()) isRolledBack ||= command.commandId === 'rollback'
if (!isRolledBack) {
  const { snapshot: checkpoint } = await wish('Rome')
  await wish('by plane')
  await trip.reset({ toSeq: checkpoint.seq, reason: 'no flights', id: 'rollback' })
}
await wish('by train')

// The replay calls no model: its answers are entries of the history.
for await (const { seq, command } of trip.history()) {
  const state = await trip.getSnapshot({ atSeq: seq })
  if (state?.hasTag('WISH'))
    console.log(`${command.kind === 'operator' ? 'Back to: ' : ''}${state.context.plan}`)
}
