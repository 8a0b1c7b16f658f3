/**
 * A runtime with Litestream under load. Each sender numbers its notes to one `person`, and prints its key and each acknowledged number.
 * Arguments: the data directory, and further options as JSON.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime } from '#runtime/index.ts'
import { isSoak } from './effort.ts'
import { person } from './note-taker.ts'

const [path, options = '{}'] = process.argv.slice(2)
const runtime = await createRuntime({ actors: [person], path, ...JSON.parse(options) })
console.log('ready')
await Promise.all(
  ['a', 'b', 'c', 'd'].map(async key => {
    const actor = runtime.actor(person, key)
    for (let notes = ((await actor.getSnapshot())?.context.notes ?? 0) + 1; ; notes++) {
      await actor.send({ type: 'NOTE', text: `note ${notes}` })
      console.log(key, notes)
      await delay((notes % 20) * (isSoak ? 1 : 8))
    }
  }),
)
