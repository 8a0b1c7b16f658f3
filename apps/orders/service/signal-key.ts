/**
 * Warns of a changed SIGNAL_KEY. Profiles are stored under keyed hashes, so with another key no order finds the counts
 * and blocks of its signals.
 *
 * Each period in which one key was used is recorded as a `feed` actor. Its name is
 * `signal-key.<number of the period>.<fingerprint of the key>`, so members that start at the same time record the same
 * period.
 */
import type { Client } from 'perdure'
import type { markAttributes } from '../actors/fraud/marks.ts'
import { feed, signalProfile } from './definitions.ts'
import { fingerprintKey } from './intake/signals.ts'

interface KeyPeriod {
  readonly number: number
  readonly fingerprint: string
  /** In milliseconds since 1970. */
  readonly since: number
}

const feedName = 'signal-key'
/** The fingerprint of a period without a SIGNAL_KEY. */
const noKey = 'none'

/**
 * Records the key. Warns at the first start with another key, and at each later start while blocks of another key
 * remain. It never rejects, since a shard that is away must not stop the service's start.
 */
export async function warnOfChangedSignalKey(
  client: Client,
  signalKey: string | undefined,
  warn: (text: string) => void,
): Promise<void> {
  const startedAt = Date.now()
  const fingerprint = signalKey === undefined ? noKey : fingerprintKey(signalKey)
  try {
    const periods = await readPeriods(client)
    const hasChanged = fingerprint !== (periods.at(-1)?.fingerprint ?? noKey)
    // The first key of a service replaces no other.
    if (hasChanged && periods.length > 0) warn(describeChange(periods, fingerprint))
    if (hasChanged)
      await client
        .actor(feed, `${feedName}.${periods.length}.${fingerprint}`)
        .send({ type: 'TURN_ON', at: startedAt })

    const lost = await countBlocksOfOtherKeys(client, periods, fingerprint)
    if (lost > 0)
      warn(
        `Blocks of signals that were set under another SIGNAL_KEY stop no order (there are ${lost}). Restore that key, ` +
          'or set those blocks again by their values and remove the old ones.',
      )
  } catch (error) {
    warn(`Could not check whether SIGNAL_KEY has changed: ${error}`)
  }
}

function describeChange(periods: readonly KeyPeriod[], fingerprint: string): string {
  // An operator who has followed the advice below must not be told to change the key once more.
  if (fingerprint !== noKey && periods.some(period => period.fingerprint === fingerprint))
    return (
      'SIGNAL_KEY is back at an earlier value, so what was counted or blocked under that value applies again. ' +
      'The signals of the orders that came in between do not count.'
    )
  return (
    `SIGNAL_KEY has ${fingerprint === noKey ? 'been removed' : 'changed'} since the last start. New orders do not ` +
    'find what was counted or blocked under the previous key. If that is a mistake, restore the previous key.'
  )
}

/** Returns the recorded periods, oldest first. */
async function readPeriods(client: Client): Promise<KeyPeriod[]> {
  const periods: KeyPeriod[] = []
  for await (const { key } of client.list(feed)) {
    const [name, number, fingerprint = ''] = key.split('.')
    if (name !== feedName) continue
    const since = (await client.actor(feed, key).getSnapshot())?.context.since
    if (since !== undefined) periods.push({ number: Number(number), fingerprint, since })
  }
  return periods.sort((a, b) => a.number - b.number)
}

/** Counts the unexpired blocks of signals that were set in a period with another key than the present one. */
async function countBlocksOfOtherKeys(
  client: Client,
  periods: readonly KeyPeriod[],
  fingerprint: string,
): Promise<number> {
  if (periods.every(period => period.fingerprint === fingerprint)) return 0
  let count = 0
  // Ordering by `markedAt` lists only the profiles that have that attribute. A signal's mark is always a block.
  const marked = client.list<ReturnType<typeof markAttributes>>(signalProfile, { orderBy: '-markedAt' })
  for await (const { attributes } of marked) {
    // A block from before the first record is taken to have the first key.
    const period = periods.findLast(({ since }) => since <= attributes.markedAt!) ?? periods[0]!
    if (period.fingerprint !== fingerprint && attributes.markedUntil! > Date.now()) count++
  }
  return count
}
