/** What the activities of the shop use: its own SQLite database, and a carrier. */
import Database from 'better-sqlite3'

declare module 'perdure' {
  interface Services {
    stock: Stock
    carrier: Carrier
  }
}

export interface Carrier {
  /** Returns a tracking number, the same one for the same key. */
  book(address: string, idempotencyKey: string): Promise<string>
}

export class OutOfStock extends Error {}

/** An activity may run again after a crash, so every method is safe to repeat. */
export class Stock {
  readonly #db: Database.Database

  constructor(path: string) {
    this.#db = new Database(path).exec(`
      CREATE TABLE IF NOT EXISTS product (sku TEXT PRIMARY KEY, cents INTEGER NOT NULL, stocked INTEGER NOT NULL);
      CREATE TABLE IF NOT EXISTS reservation (order_key TEXT PRIMARY KEY, sku TEXT NOT NULL, quantity INTEGER NOT NULL);
      INSERT OR IGNORE INTO product VALUES ('tea', 900, 100), ('teapot', 4500, 1)`)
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
