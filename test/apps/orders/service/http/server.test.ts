import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { connect } from 'node:net'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Hono } from 'hono'
import { listen } from '#apps/orders/service/http/server.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { until } from '#test/support/until.ts'

const listenOn = (port: number) => listen(new Hono(), readSettings({ PORT: String(port) }))
const hasReusePort = process.platform === 'linux'

test('a second service cannot share the port', async t => {
  const server = await listenOn(0)
  t.after(() => server.close())
  await assert.rejects(
    listenOn(server.port).then(second => second.close()),
    /EADDRINUSE.*set another PORT/,
  )
})

test('workers of node:cluster share the port, as under PM2', async t => {
  const port = await freePort()
  const primary = await ChildProgram.start(new URL('../workers-program.ts', import.meta.url), [String(port)])
  t.after(() => primary.end())
  const workers = new Set<string>()
  await until(async () => {
    const response = await fetch(`http://127.0.0.1:${port}`)
    return workers.add(await response.text()).size === 2 || undefined
  })
  assert.deepEqual([...workers].sort(), ['1', '2'])
})

test('a turn of the event loop accepts many connections', { skip: !hasReusePort }, async t => {
  const server = await listenOn(0)
  const acceptedInTurn: number[] = []
  let turn = 0
  const record = () => acceptedInTurn.push(turn)
  subscribe('net.server.socket', record)
  const callers = Array.from({ length: 200 }, () => connect(server.port, '127.0.0.1'))
  t.after(async () => {
    unsubscribe('net.server.socket', record)
    for (const caller of callers) caller.destroy()
    await server.close()
  })
  for (; acceptedInTurn.length < callers.length; turn++) await nextTurn()
  const turns = new Set(acceptedInTurn).size
  assert.ok(turns < callers.length / 4, `it took ${turns} turns`)
})
