/**
 * Lets a reviewer return to a list of cases or to the results of a search. Both have an address, so that the browser's
 * Back works too. An address is logged and a search may be for an email address, so the address has it encrypted.
 */
import { createCipheriv, createDecipheriv, createHmac, hkdfSync } from 'node:crypto'
import type { Context } from 'hono'
import { HTTPException } from 'hono/http-exception'
import type { Settings } from '../settings.ts'

const cipherName = 'aes-256-gcm'
const ivBytes = 12
const tagBytes = 16

/** Reads the place that an order's page was opened from. It is never another site. */
export function readOrigin(c: Context): string {
  const from = c.req.query('from') ?? ''
  return /^\/reviews(\/search)?\?[!-~]+$/.test(from) ? from : '/reviews'
}

/** Adds the order on which the reviewer has just decided. */
export function withAnswered(path: string, orderId: string): string {
  return `${path}${path.includes('?') ? '&' : '?'}${new URLSearchParams({ answered: orderId })}`
}

/** Every member of a cluster has the same settings, and so can read the addresses that another has made. */
export class SearchAddresses {
  readonly #key: Buffer
  readonly #ivKey: Buffer

  constructor({ STAFF_TOKEN, SIGNAL_KEY }: Settings) {
    const secret = JSON.stringify([STAFF_TOKEN, SIGNAL_KEY])
    this.#key = Buffer.from(hkdfSync('sha256', secret, '', 'the address of a search', 32))
    this.#ivKey = Buffer.from(hkdfSync('sha256', secret, '', 'the IV of that address', 32))
  }

  pathOf(search: object): string {
    const plain = JSON.stringify(search)
    // Two different searches must never share an IV, so it is a keyed hash of the search.
    const iv = createHmac('sha256', this.#ivKey).update(plain).digest().subarray(0, ivBytes)
    const cipher = createCipheriv(cipherName, this.#key, iv)
    const encrypted = Buffer.concat([cipher.update(plain), cipher.final()])
    return searchPath(Buffer.concat([iv, cipher.getAuthTag(), encrypted]).toString('base64url'))
  }

  /** Returns what `pathOf` was given. */
  read<Search>(token: string): Search {
    const bytes = Buffer.from(token, 'base64url')
    try {
      const iv = bytes.subarray(0, ivBytes)
      const decipher = createDecipheriv(cipherName, this.#key, iv, { authTagLength: tagBytes })
      decipher.setAuthTag(bytes.subarray(ivBytes, ivBytes + tagBytes))
      const plain = Buffer.concat([decipher.update(bytes.subarray(ivBytes + tagBytes)), decipher.final()])
      return JSON.parse(plain.toString())
    } catch {
      throw new HTTPException(400, {
        message: 'The link to this search is damaged or out of date. Search again.',
      })
    }
  }
}

export const searchPath = (token: string): string => `/reviews/search?${new URLSearchParams({ for: token })}`
