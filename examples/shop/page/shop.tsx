/** The customer's page: the products, the orders, and the controls that break the shop. */
import { StrictMode, useEffect, useState } from 'react'
import { createRoot } from 'react-dom/client'
import type { OrderList } from '../app.ts'
import { CATALOG, type Product } from '../catalog.ts'
import { Action, request } from './action.tsx'
import { Controls } from './controls.tsx'
import { Order, skuOf } from './order.tsx'
import { Picture, price } from './product.tsx'

const loadOrders = (): Promise<OrderList> => request('GET', '/orders')

function Shop() {
  // The page's address names the latest order, so that a customer can keep a link to it.
  const [shownKeys, setShownKeys] = useState(() => new URLSearchParams(location.search).getAll('order'))
  const [stored, setStored] = useState<OrderList | 'failed'>()
  useEffect(() => void loadOrders().then(setStored, () => setStored('failed')), [])
  const list = stored === 'failed' ? undefined : stored
  const orderKeys = [...new Set([...shownKeys, ...(list?.orders.map(({ key }) => key) ?? [])])]

  function showOrder(key: string) {
    history.replaceState(null, '', `?${new URLSearchParams({ order: key })}`)
    setShownKeys(keys => [key, ...keys])
    document.getElementById('orders')?.scrollIntoView({ block: 'nearest' })
  }
  return (
    <>
      <header>
        <strong>Long Steep</strong>
        <a href="#orders">Orders ({orderKeys.length})</a>
        <a href="/controls/console" target="_blank" rel="noopener">
          Console
        </a>
      </header>
      <main>
        <section>
          <h1>Good tea takes its time.</h1>
          <p className="lead">Loose leaves and simple pots, delivered whatever happens.</p>
          <div className="products">
            {CATALOG.map(product => (
              <Offer key={product.sku} product={product} onOrder={showOrder} />
            ))}
          </div>
        </section>
        <div>
          <Controls />
          <h2 id="orders">Your orders</h2>
          {stored === 'failed' && (
            <p role="alert">Your orders could not be loaded. Please reload the page.</p>
          )}
          {list && orderKeys.length === 0 && (
            <p className="empty">Buy something, and follow your order here.</p>
          )}
          {orderKeys.map(key => (
            <Order key={key} orderKey={key} />
          ))}
          {list?.hasMore && <p className="empty">Your older orders are not shown.</p>}
        </div>
      </main>
      <footer>An example for Perdure, in which each order is an actor. No real money is charged.</footer>
    </>
  )
}

function Offer({
  product: { sku, name, about, cents },
  onOrder,
}: {
  product: Product
  onOrder(key: string): void
}) {
  // The id changes only after a response, so a repeated request places no second order.
  const [id, setId] = useState(() => crypto.randomUUID())
  async function buy() {
    // A customer who has reserved this product gets that order again. A second one could find the last item sold out.
    const { orders } = await loadOrders()
    const reserved = orders.find(
      ({ key, state }) => skuOf(key) === sku && (state === 'reserving' || state === 'unpaid'),
    )
    const purchase = { sku, address: '1 High Street' }
    const { key } = reserved ?? (await request('PUT', `/orders/${sku}-${id.slice(0, 8)}`, purchase))
    setId(crypto.randomUUID())
    onOrder(key)
  }
  return (
    <article className="product" aria-label={name}>
      <Picture sku={sku} />
      <h2>{name}</h2>
      <p>{about}</p>
      <div className="row">
        <strong className="grow">{price(cents)}</strong>
        <Action label="Buy" run={buy} />
      </div>
    </article>
  )
}

createRoot(document.getElementById('shop') as HTMLElement).render(
  <StrictMode>
    <Shop />
  </StrictMode>,
)
