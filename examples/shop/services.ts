/** What the activities of the shop use: its own SQLite database, a payment gateway and a carrier. */
import Database from 'better-sqlite3'
import { CATALOG } from './catalog.ts'

declare module 'perdure' {
  interface Services {
    stock: Stock
    gateway: Gateway
    carrier: Carrier
  }
}

interface Gateway {
  /** Collects a payment that the customer has authorized, once for each key. */
  charge(order: string, cents: number, idempotencyKey: string): Promise<void>
}

export class Declined extends Error {
  static override name = 'Declined'
}

export function gatewayAt(url: string): Gateway {
  return {
    async charge(order, cents, idempotencyKey) {
      const { ok, status } = await fetch(`${url}/charges`, {
        method: 'POST',
        headers: { 'idempotency-key': idempotencyKey },
        body: JSON.stringify({ order, cents }),
      })
      if (status === 402) throw new Declined('the card was declined')
      if (!ok) throw new Error(`the payment gateway responded with ${status}`)
    },
  }
}

export interface Carrier {
  /** Returns a tracking number, the same one for the same key. */
  book(address: string, idempotencyKey: string): Promise<string>
}

export class OutOfStock extends Error {
  static override name = 'OutOfStock'
}

/** An activity may run again after a crash, so every method is safe to repeat. */
export class Stock {
  readonly #db: Database.Database

  constructor(path: string) {
    this.#db = new Database(path).exec(`
      CREATE TABLE IF NOT EXISTS product (sku TEXT PRIMARY KEY, cents INTEGER NOT NULL, stocked INTEGER NOT NULL);
      CREATE TABLE IF NOT EXISTS reservation (order_key TEXT PRIMARY KEY, sku TEXT NOT NULL, quantity INTEGER NOT NULL)`)
    const add = this.#db.prepare('INSERT OR IGNORE INTO product VALUES (@sku, @cents, @stocked)')
    for (const product of CATALOG) add.run(product)
  }

  available(sku: string): number {
    const query = `SELECT stocked - (SELECT total(quantity) FROM reservation WHERE sku = @sku) FROM product WHERE sku = @sku`
    return this.#db.prepare<{ sku: string }, number>(query).pluck().get({ sku }) ?? 0
  }

  /** Returns the price in cents. */
  reserve(order: string, sku: string, quantity: number): number {
    return this.#db.transaction(() => {
      this.release(order)
      if (this.available(sku) < quantity) throw new OutOfStock(`fewer than ${quantity} of '${sku}' are left`)
      this.#db.prepare('INSERT INTO reservation VALUES (?, ?, ?)').run(order, sku, quantity)
      return (
        quantity *
        this.#db.prepare<string, number>('SELECT cents FROM product WHERE sku = ?').pluck().get(sku)!
      )
    })()
  }

  release(order: string): void {
    this.#db.prepare('DELETE FROM reservation WHERE order_key = ?').run(order)
  }

  close(): void {
    this.#db.close()
  }
}
