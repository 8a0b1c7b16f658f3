/** A member that hosts the actors of faulty-actors.ts until SIGTERM. Argument: the runtime's options as JSON. */
import { createRuntime } from '#runtime/index.ts'
import { archive, counter, dice, ticker, unborn, worker } from './faulty-actors.ts'

const runtime = await createRuntime({
  actors: [archive, counter, dice, ticker, unborn, worker],
  control: false,
  ...JSON.parse(process.argv[2] ?? '{}'),
})
process.stdout.write('ready\n')
process.on('SIGTERM', () => {
  void runtime.stop().then(() => process.exit())
})
