/** Runs the guide's recipe for MCP tools against a server that forgets its sessions when it restarts. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import type { ToolSet } from 'ai'
import { callsTools, says } from '#examples/agents/model-server.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { importPage } from '#test/support/import-page.ts'

const { mcpTools } = await importPage<{ mcpTools(url: string): Promise<ToolSet> }>('docs/guides/agents.md')

const RESULTS: Record<string, object> = {
  initialize: {
    protocolVersion: '2025-06-18',
    capabilities: { tools: {} },
    serverInfo: { name: 'weather', version: '1' },
  },
  'tools/list': { tools: [{ name: 'weather', inputSchema: { type: 'object', properties: {} } }] },
  'tools/call': { content: [{ type: 'text', text: 'sunny' }] },
}

test('MCP tools work again after their server has restarted, and no call is repeated', async t => {
  const sessions = new Set<string>()
  const state = { isDown: false, calls: 0, opened: 0 }
  const mcp = createServer(async (request, response) => {
    if (state.isDown) return response.destroy()
    if (request.method === 'GET') return response.writeHead(405).end()
    const { id, method } = JSON.parse((await text(request)) || '{}') as { id?: number; method?: string }
    let session = String(request.headers['mcp-session-id'])
    if (method === 'initialize') {
      session = `session-${++state.opened}`
      sessions.add(session)
    }
    if (!sessions.has(session)) return response.writeHead(404).end()
    if (request.method === 'DELETE') sessions.delete(session)
    if (id === undefined || method === undefined) return response.writeHead(202).end()
    if (method === 'tools/call') state.calls++
    return response
      .writeHead(200, { 'content-type': 'application/json', 'mcp-session-id': session })
      .end(JSON.stringify({ jsonrpc: '2.0', id, result: RESULTS[method] }))
  })
  await once(mcp.listen(0, '127.0.0.1'), 'listening')
  t.after(() => mcp.close().closeAllConnections())
  const tools = await mcpTools(`http://127.0.0.1:${(mcp.address() as AddressInfo).port}`)
  const turn = [callsTools(['weather', {}]), says('Done.')]
  await using w = await agentFixture([...turn, ...turn, ...turn], () => ({ tools }))
  const resultOfCall = async () => {
    await w.say('Weather?')
    return w.server.prompts.at(-1)!.at(-1)!.content!
  }
  assert.match(await resultOfCall(), /sunny/)
  assert.equal(sessions.size, 0, 'the recipe closes its sessions')
  state.isDown = true
  assert.doesNotMatch(await resultOfCall(), /sunny/)
  sessions.clear()
  state.isDown = false
  assert.match(await resultOfCall(), /sunny/)
  assert.equal(state.calls, 2)
})
