import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { processMetrics } from '#runtime/core/observe/process-metrics.ts'
import { Scrape } from '#test/support/prometheus-text.ts'

test('the metrics let an idle process sleep, and still show how long its event loop was blocked', async () => {
  const registry = processMetrics()
  const turns = () => performance.nodeTiming.uvMetricsInfo.loopCount
  const before = turns()
  await delay(1_100)
  assert.ok(turns() - before < 20, `${turns() - before} turns of the event loop`)

  const began = performance.now()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_400)
  await delay(1)
  const blockedSeconds = (performance.now() - began) / 1000
  const lag = new Scrape(await registry.metrics()).value('nodejs_eventloop_lag_max_seconds')
  assert.ok(lag >= 0.39 && lag <= blockedSeconds, `${lag} s`)
})
