/**
 * Erases one `person` actor while sending notes to another, and kills itself at a step of the compaction. Prints the
 * number of each acknowledged note. Arguments: the data directory, a function of node:fs, and `before` or `after` its
 * first call.
 */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { createRuntime } from '#runtime/index.ts'
import { person } from './note-taker.ts'

const [path, name, when] = process.argv.slice(2) as [string, 'renameSync', string]
const runtime = await createRuntime({ actors: [person], path, limits: { compactInPlaceBytesMax: 1 } })
const erased = runtime.actor(person, 'secret-key')
await erased.send({ type: 'NOTE', text: 'secret-text' })

const call = fs[name]
fs[name] = (...args) => {
  if (when === 'after') call(...args)
  process.kill(process.pid, 'SIGKILL')
}
syncBuiltinESMExports()
for (let notes = 1; ; notes++) {
  await runtime.actor(person, 'bob').send({ type: 'NOTE', text: 'public' })
  fs.writeSync(1, `${notes}\n`)
  if (notes === 1) void erased.erase().then(() => process.exit(1))
}
