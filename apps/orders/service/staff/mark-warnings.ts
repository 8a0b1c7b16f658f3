/** Finds the blocks that will probably match no order. A list from a gateway or a firewall often has such entries. */
import { isIP } from 'node:net'
import type { Client } from 'perdure'
import { personalSignals } from '../../actors/fraud/models.ts'
import { type IgnoredValues, withoutPlaceholders } from '../intake/ignored-values.ts'
import { lacksCountryCode, signalsOf } from '../intake/signals.ts'
import { describeSignalIndex } from './search.ts'

interface MarkEntry {
  readonly kind: string
  readonly signal?: string
  readonly value?: string
}

const usualSignals = [...personalSignals, 'ip']

/** Each warning begins with the index of its entry. None contains a value, since a reply may be logged. */
export async function findMarkWarnings(
  client: Client,
  entries: readonly MarkEntry[],
  ignored: IgnoredValues | undefined,
): Promise<string[]> {
  const hasOtherNames = entries.some(({ signal }) => signal !== undefined && !usualSignals.includes(signal))
  // A shop may have signals of its own. If the index cannot tell, a needless warning is better than none.
  const index = hasOtherNames ? await describeSignalIndex(client).catch(() => undefined) : undefined
  const knownNames = [...usualSignals, ...(index?.names ?? [])]

  return entries.flatMap(({ kind, signal, value }, position) => {
    if (kind !== 'block' || signal === undefined) return []
    if (!knownNames.includes(signal))
      return (
        `${position}.signal: no order has had a signal '${signal}', so this block may stop nothing. ` +
        `Use the name that your purchases send, such as ${usualSignals.join(', ')}`
      )
    const problem = value === undefined ? undefined : findValueProblem(signal, value, ignored)
    return problem ? `${position}.value: ${problem}` : []
  })
}

function findValueProblem(
  signal: string,
  value: string,
  ignored: IgnoredValues | undefined,
): string | undefined {
  if (withoutPlaceholders([[signal, value]], ignored).length === 0)
    return 'purchases lose this value, because it is in IGNORED_VALUES, is a junk phone number, or is a text for a missing value, such as NULL'
  const normalized = signalsOf([[signal, value]])?.[signal] ?? ''
  if (signal === 'email' && !/^[^@*<>,;]+@[^@*<>,;]+$/.test(normalized))
    return 'this is not a single email address. A block matches one whole address, and no domain or pattern'
  // A normalized IPv6 address is in brackets.
  if (signal === 'ip' && isIP(normalized.replace(/^\[(.*)\]$/, '$1')) === 0)
    return 'this is not a single IP address. A block matches one whole address, and no range'
  if (signal === 'phone' && lacksCountryCode(value))
    return 'this phone number does not begin with + or 00. Without its country code, it does not match the same number with that code'
  return undefined
}
