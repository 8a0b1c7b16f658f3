/** Stripe's SDK, and its errors in a form that may be logged and stored. */
import Stripe from 'stripe'

/** A call has 20 s, usually for up to three requests (../providers/protect.ts). */
const timeoutMs = 6_000

export function createClient(secretKey: string, url: string | undefined): Stripe {
  // Perdure retries, and shows a call that keeps failing.
  const options = { timeout: timeoutMs, maxNetworkRetries: 0, telemetry: false }
  if (url === undefined) return new Stripe(secretKey, options)
  const { protocol, hostname: host, port } = new URL(url)
  const isPlain = protocol === 'http:'
  return new Stripe(secretKey, {
    ...options,
    host,
    port: port || (isPlain ? 80 : 443),
    protocol: isPlain ? 'http' : 'https',
  })
}

/** Stripe works, but this payment cannot go on yet. The call is retried, and its code keeps the circuit closed. */
export class PaymentNotReady extends Error {
  override name = 'PaymentNotReady'
  readonly code = 'Refused'
}

/** The SDK's error may hold a PaymentIntent with its client secret, and its message a part of the secret key. */
export function rethrowWithoutSecrets(error: unknown): never {
  if (!(error instanceof Stripe.errors.StripeError)) throw error
  const text = error.message.replace(/\b[rs]k_\S+|\w+_secret_\w+/g, '[secret]')
  const advice = [401, 403, 404].includes(error.statusCode ?? 0)
    ? ' Check the account, the mode and the permissions of STRIPE_SECRET_KEY.'
    : ''
  const message = `Stripe ${error.statusCode ? `answered ${error.statusCode}` : 'gave no answer'}: ${text}${advice}`
  if (error instanceof Stripe.errors.StripeInvalidRequestError) throw new PaymentNotReady(message)
  // The kind of error, its status and the network's error tell Perdure whether the request may have taken effect.
  const { type, statusCode: status, detail: cause } = error
  throw Object.assign(new Error(message, cause ? { cause } : {}), { type }, status && { status })
}
