/** A member that hosts the actors of http-fixture.ts, until SIGTERM or a kill. Argument: the runtime's options as JSON. */
import { createRuntime } from '#runtime/index.ts'
import { parcel, strict } from './http-fixture.ts'

const runtime = await createRuntime({
  actors: [parcel, strict],
  control: false,
  ...JSON.parse(process.argv[2] ?? '{}'),
})
process.stdout.write('ready\n')
process.on('SIGTERM', () => {
  void runtime.stop().then(() => process.exit())
})
