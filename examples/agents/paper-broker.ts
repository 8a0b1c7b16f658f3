/** The outside world of the trading example: made-up prices, and an account in a database of its own. */
import { join } from 'node:path'
import Database from 'better-sqlite3'

export const EXCHANGES: readonly string[] = ['NYSE', 'NASDAQ', 'LSE']
const CLOSES: Readonly<Record<string, readonly number[]>> = {
  ACME: [94, 96, 95, 98, 100],
  MOON: [20, 55, 12, 40, 70],
}
const DEPOSIT = 10_000

export interface Order {
  readonly symbol: string
  readonly shares: number
  readonly price: number
}

class InsufficientFunds extends Error {
  static override name = 'InsufficientFunds'
}

export class PaperBroker implements Disposable {
  readonly #db: Database.Database

  constructor(directory: string) {
    this.#db = new Database(join(directory, 'broker.db'))
    this.#db.exec('CREATE TABLE IF NOT EXISTS purchase (key TEXT PRIMARY KEY, symbol TEXT, cost REAL)')
  }

  prices(symbol: string, exchange: string): number[] {
    return (CLOSES[symbol] ?? []).map(close => close + EXCHANGES.indexOf(exchange) / 4)
  }

  /** Buys once for each key. */
  buy({ symbol, shares, price }: Order, key: string): void {
    this.#db.transaction(() => {
      this.#db.prepare('INSERT OR IGNORE INTO purchase VALUES (?, ?, ?)').run(key, symbol, shares * price)
      if (this.cash() < 0) throw new InsufficientFunds('insufficient funds')
    })()
  }

  cash(): number {
    return DEPOSIT - (this.#db.prepare('SELECT total(cost) FROM purchase').pluck().get() as number)
  }

  [Symbol.dispose](): void {
    this.#db.close()
  }
}
