/** Services that succeed at once, for measuring Perdure alone. */
import type { OrderServices } from '../orders/actors/order/activities.ts'

export const instantServices: OrderServices = {
  charge: async ({ key }) => ({ receiptId: key }),
  refund: async () => ({ refunded: true }),
  notify: async ({ key }) => ({ messageId: key }),
  askReviewer: async ({ key }) => ({ messageId: key }),
  book: async ({ key }) => ({ bookingId: key }),
  cancelBooking: async () => ({ cancelled: true }),
}
