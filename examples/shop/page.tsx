/** The customer's page. It imports only the type of the order, so none of the server's code reaches the browser. */
import { createClient } from 'perdure/client'
import { useActor } from 'perdure/react'
import { StrictMode, useState } from 'react'
import { createRoot } from 'react-dom/client'
import type { order } from './order.ts'

const client = createClient<[typeof order]>({ url: '/perdure', pauseWhenHidden: true })

function Order({ orderKey }: { orderKey: string }) {
  const { data, error, isLive, send } = useActor(client.actor('order', orderKey), { select: 'status' })
  if (data === undefined) return <p role="status">{error?.message ?? 'Loading'}</p>
  const { state, dueCents, tracking } = data
  // These stand in for the payment provider and the carrier.
  const pay = () => request('POST', '/webhooks/payment', { id: 'payment', orderKey, cents: dueCents })
  const deliver = () => request('POST', '/webhooks/delivery', { id: 'scan', orderKey })
  return (
    <section>
      <p role="status">
        Your order is <strong>{state === 'soldOut' ? 'sold out' : state}</strong> {!isLive && '(offline)'}
      </p>
      {tracking && <p>Tracking number: {tracking}</p>}
      {state === 'unpaid' && <Action label={`Pay €${(dueCents / 100).toFixed(2)}`} run={pay} />}
      {state === 'unpaid' && <Action label="Cancel" run={() => send({ type: 'CANCEL' })} />}
      {state === 'shipping' && <Action label="Deliver the parcel" run={deliver} />}
    </section>
  )
}

function Shop() {
  const [orderKey, setOrderKey] = useState(new URLSearchParams(location.search).get('order'))
  const [nextId, setNextId] = useState(() => crypto.randomUUID())
  async function buy() {
    const { key } = await request('PUT', `/orders/${nextId}`, { sku: 'tea', address: '1 High Street' })
    history.replaceState(null, '', `?order=${key}`)
    setOrderKey(key)
    setNextId(crypto.randomUUID())
  }
  return (
    <>
      <h1>Tea shop</h1>
      <Action label="Buy tea" run={buy} />
      {orderKey && <Order orderKey={orderKey} />}
    </>
  )
}

function Action({ label, run }: { label: string; run(): Promise<unknown> }) {
  const [{ isBusy, error }, setState] = useState<{ isBusy?: true; error?: Error }>({})
  function click() {
    setState({ isBusy: true })
    run().then(
      () => setState({}),
      error => setState({ error }),
    )
  }
  return (
    <>
      <button type="button" disabled={isBusy} onClick={click}>
        {label}
      </button>
      {error && <p role="alert">{error.message}</p>}
    </>
  )
}

async function request(method: string, path: string, body: object) {
  const response = await fetch(path, { method, body: JSON.stringify(body) })
  const result = await response.json()
  if (!response.ok) throw new Error(result.error ?? response.statusText)
  return result
}

createRoot(document.getElementById('shop') as HTMLElement).render(
  <StrictMode>
    <Shop />
  </StrictMode>,
)
