/**
 * Preloaded into test programs: exits when stdin closes, which happens however the test process ends. It does not keep
 * the process alive.
 */
import { isMainThread } from 'node:worker_threads'

if (isMainThread) {
  const input: typeof process.stdin & { unref?(): void } = process.stdin
  input.on('end', () => process.exit()).resume()
  input.unref?.()
}
