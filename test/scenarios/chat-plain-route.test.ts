/** The one-line route of docs/guides/conversations.md, with a plain `useChat` in Chromium. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { serve } from '@hono/node-server'
import { build } from 'esbuild'
import { Hono } from 'hono'
import { reasons, says } from '#examples/agents/model-server.ts'
import { chatResponse } from '#machines/agent/index.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { launchBrowser } from '#test/support/console/tab.ts'
import { refund, tools } from '#test/support/refusing-chat.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const PAGE = `
  import { useChat } from '@ai-sdk/react'
  import { createRoot } from 'react-dom/client'

  function Chat() {
    const { messages, status, sendMessage, regenerate } = useChat()
    return (
      <main data-status={status}>
        <pre>{JSON.stringify(messages)}</pre>
        <button onClick={() => sendMessage({ text: 'Hello' })}>Send</button>
        <button onClick={() => regenerate()}>Regenerate</button>
      </main>
    )
  }
  createRoot(document.querySelector('div')).render(<Chat />)`

test('a plain page chats through the route, gets nothing private, and cannot pay twice', async t => {
  const resolveDir = fileURLToPath(new URL('../..', import.meta.url))
  const stdin = { contents: PAGE, loader: 'jsx', resolveDir } as const
  const { outputFiles } = await build({ stdin, jsx: 'automatic', bundle: true, write: false })
  const script = [says('Welcome.'), says('Good day.'), reasons('SECRET', refund('SECRET')), says('Refunded.')]
  await using chat = await agentFixture(script, () => ({ tools }))
  const app = new Hono()
    .get('/', context => context.html('<div></div><script src="/page.js"></script>'))
    .get('/page.js', context => context.body(outputFiles[0]!.text))
    .all('/api/chat', ({ req }) => chatResponse(chat.actor, req.raw, { publicTools: [] }))
  const server = serve({
    fetch: app.fetch,
    hostname: '127.0.0.1',
    port: 0,
    overrideGlobalObjects: false,
  }) as Server
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  await using browser = await launchBrowser()
  const page = await (await browser.newContext()).newPage()
  page.setDefaultTimeout(TIMEOUT_MS)
  await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  for (const [name, hasText] of [
    ['Send', 'Welcome.'],
    ['Regenerate', 'Good day.'],
    ['Send', 'Refunded.'],
  ]) {
    await page.getByRole('button', { name }).click()
    await page.locator('[data-status=ready]', { hasText }).waitFor()
  }
  const shown = await page.locator('pre').innerText()
  assert.match(shown, /tool-refund/)
  assert.doesNotMatch(shown, /SECRET|paid|Welcome/)
  await page.getByRole('button', { name: 'Regenerate' }).click()
  await page.locator('[data-status=error]').waitFor()
  assert.equal(chat.server.prompts.length, script.length)
})
