/** The live status of an order. It imports only the type of the order, so none of the server's code reaches the browser. */
import { createClient } from 'perdure/client'
import { useActor } from 'perdure/react'
import { CATALOG } from '../catalog.ts'
import type { order } from '../order.ts'
import { Action, request } from './action.tsx'
import { Picture, price } from './product.tsx'

const client = createClient<[typeof order]>({ url: '/perdure', pauseWhenHidden: true })

const STAGES = { unpaid: 'Reserved', charging: 'Payment', shipping: 'Shipping', delivered: 'Delivered' }
const WORDS: Record<string, string> = {
  reserving: 'being reserved',
  charging: 'being charged',
  releasing: 'being cancelled',
  soldOut: 'sold out',
}

/** An order's key is `<customer>-<sku>-<random part>`. */
export const skuOf = (orderKey: string) => orderKey.split('-')[1]

export function Order({ orderKey }: { orderKey: string }) {
  const { data, error, isLive, send } = useActor(client.actor('order', orderKey), { select: 'status' })
  if (data === undefined)
    return (
      <p className="empty" role="status">
        {error
          ? 'We cannot show this order. Please open it in the browser with which you have placed it.'
          : 'Loading'}
      </p>
    )
  const { state, dueCents, tracking } = data
  const sku = skuOf(orderKey)
  const stage = Object.keys(STAGES).indexOf(state)
  // These stand in for the payment provider and the carrier.
  const pay = () => request('POST', '/webhooks/payment', { id: 'payment', orderKey, cents: dueCents })
  const deliver = () => request('POST', '/webhooks/delivery', { id: 'scan', orderKey })
  return (
    <article className="order">
      <div className="row">
        <Picture sku={sku} />
        <div className="grow">
          <h3>{CATALOG.find(product => product.sku === sku)?.name ?? 'Order'}</h3>
          <p role="status">
            Your order is <strong>{WORDS[state] ?? state}</strong> {!isLive && '(offline)'}
          </p>
        </div>
      </div>
      {stage >= 0 && (
        <ol className={state}>
          {Object.values(STAGES).map((label, index) => (
            <li key={label} aria-current={index === stage && 'step'}>
              {label}
            </li>
          ))}
        </ol>
      )}
      <div className="row">
        {state === 'unpaid' && <Action label={`Pay ${price(dueCents)}`} run={pay} />}
        {state === 'unpaid' && <Action label="Cancel" isQuiet run={() => send({ type: 'CANCEL' })} />}
        {state === 'charging' && <p>Waiting for the gateway</p>}
        {state === 'shipping' && <Action label="Deliver the parcel" run={deliver} />}
        {tracking && <p>{tracking}</p>}
        <a
          href={`/controls/console#/actors/order/${encodeURIComponent(orderKey)}`}
          target="_blank"
          rel="noopener"
        >
          View in console
        </a>
      </div>
    </article>
  )
}
