/**
 * The ids bench: one actor gets `--entries` commands, each under a random id of its caller. Ten times it reports the size of the record,
 * the memory and the rate, which must not follow the number of ids, and repeats the first command.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { encodedLength } from '#actors/codec/codec.ts'
import { directoryBytes } from '#journal/files/directory.ts'
import { openJournal } from '#journal/index.ts'
import { mintLastingId } from '#runtime/core/util/command-id.ts'
import { createRuntime, defineStore } from '#runtime/index.ts'
import type { Bench } from './bench.ts'
import { round } from './statistics.ts'

const WINDOWS = 10
const IN_FLIGHT = 500

const account = defineStore({
  type: 'account',
  version: '1',
  create: () => undefined,
  store: { context: { payments: 0 }, on: { pay: ({ payments }) => ({ payments: payments + 1 }) } },
})

export const idsBench: Bench = {
  name: 'ids',
  question: 'whether record, memory and rate stay flat as one actor remembers more ids',
  async *run({ entries, directory }) {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as () => void
    const path = join(directory, 'ids')
    await using runtime = await createRuntime({ actors: [account], path })
    const pay = (id: string) => runtime.actor(account, 'ann').send({ type: 'pay' }, { id })
    await pay('first')
    for (let [window, ids] = [1, 0]; window <= WINDOWS; window++) {
      const [began, before] = [performance.now(), ids]
      for (; ids < (entries * window) / WINDOWS; ids += IN_FLIGHT)
        await Promise.all(Array.from({ length: IN_FLIGHT }, () => pay(mintLastingId())))
      const perSecond = round(((ids - before) * 1000) / (performance.now() - began))
      assert.equal((await pay('first')).duplicate, true)
      collect()
      const { heapUsed, rss } = process.memoryUsage()
      yield {
        bench: 'ids',
        ids,
        perSecond,
        recordBytes: recordBytesIn(path),
        heapMb: round(heapUsed / 2 ** 20),
        rssMb: round(rss / 2 ** 20),
        filesMb: round(directoryBytes(path) / 2 ** 20),
      }
    }
  },
}

function recordBytesIn(path: string): number {
  const journal = openJournal({ path, readOnly: true })
  try {
    return encodedLength(journal.read('account/ann')!.record)
  } finally {
    journal.close()
  }
}
