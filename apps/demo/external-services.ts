/**
 * The external services of the demo: the payment gateway over HTTP, with a circuit breaker; mail and carrier, which
 * write to files; and a reviewer.
 */
import { join } from 'node:path'
import type { OrderServices } from '../orders/actors/order/activities.ts'
import { CircuitBreaker, type CircuitName } from '../orders/service/providers/circuit-breaker.ts'
import { Desk } from './desk.ts'
import { GatewayClient } from './gateway/gateway-client.ts'

export interface ExternalServices {
  readonly services: OrderServices
  close(): Promise<void>
}

export interface ExternalServicesOptions {
  /** Directory of the files for mail and carrier. */
  readonly directory: string
  readonly gatewayPort: number
  /** Time limit for the gateway's answer, in milliseconds. */
  readonly answerMsMax: number
  /** Called when the state of the circuit breaker changes. */
  onCircuit(state: CircuitName): void
  /** Requests a review of a doubtful order. Resolves when it is answered, or will not be. */
  review(orderId: string): Promise<void>
}

export function openExternalServices(options: ExternalServicesOptions): ExternalServices {
  const { directory, gatewayPort, answerMsMax, onCircuit, review } = options
  const gateway = new GatewayClient(gatewayPort, answerMsMax)
  const circuit = new CircuitBreaker(onCircuit)
  const mail = new Desk(join(directory, 'mail.ndjson'))
  const carrier = new Desk(join(directory, 'carrier.ndjson'))
  return {
    services: {
      charge: (charge, signal) => circuit.run(() => gateway.charge(charge, signal)),
      refund: (refund, signal) => circuit.run(() => gateway.refund(refund, signal)),
      notify: async notice => ({ messageId: await mail.hand({ ...notice }) }),
      askReviewer: async ({ key, orderId, probability }) => {
        const messageId = await mail.hand({ key, orderId, about: 'review', probability })
        await review(orderId)
        return { messageId }
      },
      book: async ({ key }) => ({ bookingId: await carrier.hand({ key, what: 'book' }) }),
      cancelBooking: async ({ key }) => {
        await carrier.hand({ key, what: 'cancel' })
        return { cancelled: true }
      },
    },
    async close() {
      gateway.close()
      await Promise.all([mail.close(), carrier.close()])
    },
  }
}
