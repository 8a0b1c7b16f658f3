/**
 * One run of a process that exports traces. It continues the order of a previous run that was killed. The charge fails
 * on odd attempts, and prints `hanging` and hangs on even ones; the fifth succeeds.
 */
import { context, type Span, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http'
import { SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { createRuntime } from '#runtime/index.ts'
import { ledger, watchedOrder } from './engine-watched.ts'

const [path = '', url = '', life = ''] = process.argv.slice(2)

const provider = new TracerProvider({
  spanProcessors: [
    {
      onStart: (span: Span) => {
        span.setAttribute('test.life', Number(life))
      },
      onEnd: () => {},
      forceFlush: async () => {},
      shutdown: async () => {},
    },
    new SimpleSpanProcessor({ exporter: new OTLPTraceExporter({ url }) }),
  ],
})
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
trace.setGlobalTracerProvider(provider)

async function say(what: string): Promise<void> {
  await provider.forceFlush()
  process.stdout.write(`${what}\n`)
}

const order = watchedOrder(async attempt => {
  if (attempt % 2 === 0) {
    await say('hanging')
    await new Promise(() => {})
  }
  if (attempt < 5) throw new Error('the bank is closed')
  return 'paid'
})

const runtime = await createRuntime({ actors: [order, ledger], path, tracing: true })
const handle = runtime.actor(order, 'o-1')
if (life === '1')
  await trace.getTracer('shop').startActiveSpan('checkout', async span => {
    await handle.start(undefined, { id: 'start' })
    span.end()
  })
await handle.waitFor(snapshot => snapshot.matches('packed'))
await runtime.stop()
await say('packed')
