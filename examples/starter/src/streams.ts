/** A live page keeps an event stream open, and closing a server would wait for it. */
import type { Server, ServerResponse } from 'node:http'

/** Returns a function that ends the open streams, and gives other requests 15 s. */
export function trackStreams(server: Server): () => void {
  const streams = new Set<ServerResponse>()
  server.on('request', (request, response) => {
    if (!request.headers.accept?.includes('text/event-stream')) return
    streams.add(response)
    response.on('close', () => streams.delete(response))
  })
  return () => {
    for (const stream of streams) stream.destroy()
    setTimeout(() => server.closeAllConnections(), 15_000).unref()
  }
}
