/**
 * A member of the cluster's life. It prints a line once it has joined, and then a line for each event that it consumes.
 * Arguments: the URL of the build's entry point, and the runtime's options as JSON.
 */
import { untilCostly } from '#test/support/until.ts'
import { defineTally } from './tally.ts'

const { createRuntime, defineStore }: typeof import('#runtime/index.ts') = await import(process.argv[2]!)
const tally = defineTally(defineStore)
// Each trouble causes warnings. Errors go to the test's output, where they explain a failure.
const logger = { warn() {}, error: (fields: object, message?: string) => console.error(message, fields) }
const runtime = await createRuntime({ actors: [tally], logger, ...JSON.parse(process.argv[3]!) })
process.on('SIGTERM', () => void runtime.stop().then(() => process.exit()))
console.log('joined')

// The group's shard may have no owner for longer than a request waits, as when all members start together.
const group = await untilCostly(() => runtime.consumerGroup('audit', tally, { from: 'start' }))
group.consume(({ key, event }) => console.log(`event ${key} ${event.n}`))
