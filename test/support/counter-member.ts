/** A member that hosts counters until SIGTERM. Argument: the runtime's options as JSON. */
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { counterMachine } from './engine-counter.ts'

const runtime = await createRuntime({
  actors: [defineMachine({ machine: counterMachine, version: '1' })],
  control: false,
  ...JSON.parse(process.argv[2] ?? '{}'),
})
process.stdout.write('ready\n')
process.on('SIGTERM', () => {
  void runtime.stop().then(() => process.exit())
})
