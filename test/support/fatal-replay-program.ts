/**
 * `node fatal-replay-program.ts start DIR` starts three runs. With `fatal` in place of `start`, each replay of one of
 * them kills the process. The program ends once the deploy pass has ended.
 */
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { createRuntime } from './runtime-here.ts'
import { until } from './until.ts'

const [mode, path = ''] = process.argv.slice(2)
const request = defineWorkflow({
  type: 'request',
  version: '1',
  types: { events: {} as { type: 'APPROVE' } },
  *run({ receive, key }) {
    if (mode === 'fatal' && key === 'fatal') process.kill(process.pid, 'SIGKILL')
    yield* receive('APPROVE')
  },
})

await using runtime = await createRuntime({ actors: [request], path })
if (mode === 'start') for (const key of ['a', 'fatal', 'z']) await runtime.actor(request, key).start()
const { host } = (runtime as EmbeddedRuntime).shard
await until(() => (host.deployPass.view() === undefined && host.isIdle) || undefined)
