/**
 * Reads the signals of a purchase, such as its card or its email address. Their values do not leave the intake: an
 * order gets only hashes.
 */
import { createHmac } from 'node:crypto'
import { isIPv4, isIPv6 } from 'node:net'
import { z } from 'zod'
import { folded, givenFields } from './fields.ts'

export const signalsMax = 8

export const signalName = z
  .string()
  .transform(folded)
  .refine(
    name => /^[a-z][a-z\d]{0,31}$/.test(name),
    'expected names of up to 32 letters and digits, such as card',
  )

/** The schema of a purchase's signals. Its error messages contain no values, since they may be logged. */
export const Signals = z
  // PHP writes an empty object as an empty list.
  .union([z.looseObject({}), z.tuple([])], 'expected an object of names and texts')
  .transform(givenFields)
  .refine(given => given.length <= signalsMax, `expected at most ${signalsMax} signals`)
  .transform((given, context) =>
    given.map(([givenName, value]): [string, string] => {
      const { data: name = '', error } = signalName.safeParse(givenName)
      if (error) context.addIssue(error.issues[0]!.message)
      else if (typeof value === 'string' ? value.length > 1_000 : !Number.isSafeInteger(value))
        context.addIssue({
          code: 'custom',
          path: [name],
          message: 'expected a text of up to 1,000 characters',
        })
      // An object has got its issue above. It is not converted, since `String` may throw for it.
      return [name, typeof value === 'object' ? '' : String(value)]
    }),
  )

/**
 * The signals that have a value, in the order of their names; undefined if there is none.
 * @param secret without it the values are only normalized, which is enough for the training
 */
export function signalsOf(
  given: readonly (readonly [name: string, value: string])[],
  secret?: string,
): Record<string, string> | undefined {
  const signals = given.flatMap(([name, value]) => {
    const plain = normalizeSignal(name, value)
    return plain === ''
      ? []
      : [[name, secret === undefined ? plain : hashed(`${name}:${plain}`, secret)] as const]
  })
  return signals.length === 0 ? undefined : Object.fromEntries(signals.sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** Without the secret, nobody can find a card or an address by hashing all of them. */
function hashed(text: string, secret: string): string {
  return createHmac('sha256', secret).update(text).digest('base64url').slice(0, 22)
}

/** Lets two processes compare their secrets. No signal has this hash, since each begins with a name. */
export function fingerprintKey(secret: string): string {
  return hashed(':fingerprint', secret)
}

/**
 * Returns one spelling for all the ways to write a value. After a change to this function, new orders would get other
 * hashes, and would no longer find their profiles.
 */
export function normalizeSignal(name: string, value: string): string {
  const plain = value
    .normalize('NFKC')
    .toLowerCase()
    .replace(/[\s\p{Cf}]/gu, '')
  if (name === 'email') return mailbox(plain)
  if (name === 'phone') return plain.replace(/\D/g, '').replace(/^00/, '')
  if (name !== 'ip') return plain
  // A server that listens on IPv6 reports the IPv4 address 1.2.3.4 as `::ffff:1.2.3.4`.
  const ip = removePort(plain).replace(/^::ffff:(?=\d+\.)/, '')
  // The URL parser gives an IPv6 address its shortest form, in brackets.
  return URL.canParse(`http://[${ip}]`) ? new URL(`http://[${ip}]`).hostname : ip
}

/** Some load balancers add the client's port, which changes with each connection. Any other text stays as it is. */
function removePort(address: string): string {
  const [, host = ''] = /^(.+):\d{1,5}$/.exec(address) ?? []
  if (isIPv4(host.replace(/^::ffff:/, ''))) return host
  // Without brackets, a port cannot be told from the last group of an IPv6 address.
  const [, inBrackets = ''] = /^\[(.+)\]$/.exec(host) ?? []
  return isIPv6(inBrackets) ? inBrackets : address
}

/** Whether a phone number begins with neither `+` nor `00`. Its hash may then differ from that of its full form. */
export function lacksCountryCode(phone: string): boolean {
  const dialed = phone.normalize('NFKC').replace(/[^+\d]/g, '')
  return dialed !== '' && !/^(\+|00)/.test(dialed)
}

/** Mail to `ann+shop@` reaches `ann@`, and Gmail also ignores dots. */
function mailbox(address: string): string {
  const [, user, domain] = /^([^+@]+)[^@]*@([^@]+)$/.exec(address) ?? []
  if (user === undefined) return address
  return /^g(oogle)?mail\.com$/.test(domain!) ? `${user.replaceAll('.', '')}@gmail.com` : `${user}@${domain}`
}
