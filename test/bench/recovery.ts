/**
 * The recovery bench: a process with very many orders in flight is killed (`kill -9`) while every charge waits for the
 * gateway and every timer is set. A new process starts on its journal. Measures the time from its spawn until a command
 * is answered (target: 1 s) and until every pending charge has restarted (5 s), and the latency of commands meanwhile.
 *
 * There is one line for each of two gateways. `silent` never answers, and the limits let all attempts run at once.
 * `prompt` answers at once, under the default limits: attempts wait for free slots, and orders continue to their next
 * activities in between, so more work is done before the last charge begins.
 */
import { join } from 'node:path'
import { buildAsShipped } from './as-shipped.ts'
import type { Bench, Figure } from './bench.ts'
import { lineOfKilled } from './spawn-killed.ts'

const ORDERS = 100_000
const FIRST_ANSWER_MS_MAX = 1_000
const REDISPATCHED_MS_MAX = 5_000

export const recoveryBench: Bench = {
  name: 'recovery',
  question: 'how soon orders in flight are in flight again after their process was killed',
  async *run({ orders = ORDERS, directory, progress }) {
    const path = join(directory, 'recovery')
    const program = await buildAsShipped(new URL('recovery-program.ts', import.meta.url))
    progress(`recovery: ${orders} orders with a charge in flight`)
    const built = await lineOfKilled(program, ['build', path, String(orders)])
    for (const gateway of ['silent', 'prompt']) {
      progress(`recovery: killed; beginning again with a gateway that is ${gateway}`)
      const since = String(Date.now())
      const line = await lineOfKilled(program, [gateway, path, String(orders), since])
      yield {
        bench: 'recovery',
        orders,
        ...built,
        ...line,
        holdsFirstAnswer: atMost(line.firstAnswerMs, FIRST_ANSWER_MS_MAX),
        holdsRedispatched: atMost(line.redispatchedMs, REDISPATCHED_MS_MAX),
      }
    }
  },
}

function atMost(figure: Figure | undefined, max: number): boolean {
  return typeof figure === 'number' && figure <= max
}
