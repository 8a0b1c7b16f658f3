/** A service that deduplicates transfers by their keys, but forgets those. */

export type BankFault = 'none' | 'down' | 'loses its responses' | 'hangs' | 'calls back late'

export class Bank {
  fault: BankFault = 'none'
  /** Each transfer, as often as it was carried out. */
  readonly effects: string[] = []
  /** Each transfer, as often as it was attempted. */
  readonly attempts: string[] = []
  /** The transfers whose keys it keeps until their next attempt, because an operator relies on that. */
  readonly promised = new Set<string>()
  /** The results of the attempts that were handed off, by their tokens. */
  readonly callbacks = new Map<string, { name: string }>()
  readonly #transfers = new Map<string, string>()
  readonly #hangUps: ((error: Error) => void)[] = []

  /** @param retryAfterMs the wait that its errors ask for */
  async transfer(name: string, key: string, retryAfterMs: number): Promise<{ name: string }> {
    this.attempts.push(name)
    this.promised.delete(name)
    if (this.fault !== 'down' && !this.#transfers.has(key)) {
      this.#transfers.set(key, name)
      this.effects.push(name)
    }
    if (this.fault === 'hangs') await new Promise((_, reject) => this.#hangUps.push(reject))
    if (this.fault !== 'none' && this.fault !== 'calls back late')
      throw Object.assign(new Error('the bank has failed'), { retryAfterMs })
    return { name: this.#transfers.get(key)! }
  }

  knows(name: string): boolean {
    return [...this.#transfers.values()].includes(name)
  }

  /** Ends a hang, and breaks the connections that wait. */
  hangUp(): void {
    if (this.fault === 'hangs') this.fault = 'loses its responses'
    for (const reject of this.#hangUps.splice(0)) reject(new Error('the connection was reset'))
  }

  /** Returns a function that forgets the keys that it knows now. */
  expiry(): () => void {
    const known = [...this.#transfers]
    return () => {
      for (const [key, name] of known) if (!this.promised.has(name)) this.#transfers.delete(key)
    }
  }
}
