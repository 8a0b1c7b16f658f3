/** Runs the Python worker of docs/guides/queues.md as it is printed there. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './root.ts'

/** Ends the worker when its parent has gone. */
const LEAVE_WITH_PARENT =
  'import os, threading; threading.Thread(target=lambda: (os.read(0, 1), os._exit(0)), daemon=True).start()'

/** Returns a function that kills it. */
export function startPythonWorker(url: string): () => Promise<void> {
  const page = readFileSync(join(root, 'docs/guides/queues.md'), 'utf8')
  const program = /```python worker\.py\n(.*?)```/s.exec(page)![1]
  // -I -S: nothing but the standard library can be imported.
  const child = spawn('python3', ['-I', '-S', '-c', `${LEAVE_WITH_PARENT}\n${program}`, url], {
    stdio: ['pipe', 'ignore', 'inherit'],
    env: { ...process.env, no_proxy: '127.0.0.1' },
  })
  const exit = once(child, 'exit')
  return async () => {
    child.kill('SIGKILL')
    await exit
  }
}
