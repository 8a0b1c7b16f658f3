/**
 * Runs a member of cluster-member.ts in a child process. Argument: the setting as JSON. It prints its shards every few
 * milliseconds and, first thing after a freeze, whether its lease is valid.
 */
import { writeSync } from 'node:fs'
import { type OwnerSetting, ShardOwner } from './cluster-member.ts'

const setting = JSON.parse(process.argv[2] ?? '{}') as OwnerSetting
const owner = await ShardOwner.join(setting)
const print = (line: object): void => {
  writeSync(1, `${JSON.stringify(line)}\n`)
}
const { membership } = owner
print({ joined: true })

// The thread is blocked most of the time, so that the check after a freeze runs before any timer or message is handled.
const neverNotified = new Int32Array(new SharedArrayBuffer(4))
let last = performance.now()
const checkForFreeze = (): void => {
  const now = performance.now()
  if (now - last > 1_000) print({ thawed: now - last, isValid: membership.isValid() })
  last = now
}
const report = (): void => {
  checkForFreeze()
  Atomics.wait(neverNotified, 0, 0, 15)
  checkForFreeze()
  owner.sample()
  const [sample] = owner.samples.splice(0).slice(-1)
  if (sample !== undefined) print({ ...sample, ...membership.validity(), atNs: String(sample.atNs) })
  setImmediate(() => setImmediate(report))
}
report()
