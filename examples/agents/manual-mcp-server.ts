/** A minimal MCP server on standard input and output. Its tools list and read the pages of Perdure's manual. */
import { createInterface } from 'node:readline'
import { listPages, readPage } from './manual-pages.ts'

const pages = listPages()

const tools = [
  {
    name: 'listPages',
    description: 'Lists the pages of the manual',
    inputSchema: { type: 'object', properties: {} },
  },
  {
    name: 'readPage',
    description: 'Returns one page as Markdown',
    inputSchema: { type: 'object', properties: { page: { type: 'string' } }, required: ['page'] },
  },
]

function call(name: string, page = '') {
  const result = (text: string, isError = false) => ({ content: [{ type: 'text', text }], isError })
  if (name === 'listPages') return result(pages.join('\n'))
  if (!pages.includes(page)) return result(`there is no page '${page}'; call listPages`, true)
  return result(readPage(page))
}

const serverInfo = { name: 'manual', version: '1' }
for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line)
  const reply = (body: object) => console.log(JSON.stringify({ jsonrpc: '2.0', id, ...body }))
  if (method === 'initialize')
    reply({ result: { protocolVersion: '2025-06-18', capabilities: { tools: {} }, serverInfo } })
  else if (method === 'tools/list') reply({ result: { tools } })
  else if (method === 'tools/call') reply({ result: call(params.name, params.arguments?.page) })
  else if (id !== undefined) reply({ error: { code: -32601, message: `no method ${method}` } })
}
