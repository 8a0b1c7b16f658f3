/** Actors with debts, on the real clock too, and the means to read what is said about them. */
import assert from 'node:assert/strict'
import type { AnyEventObject } from 'xstate'
import {
  type Client,
  type Debt,
  defineWorkflow,
  NonRetryableError,
  type Step,
  step,
  undo,
} from '#runtime/index.ts'
import { until } from './until.ts'

export const withdrawal = defineWorkflow({
  type: 'withdrawal',
  version: '1',
  types: { events: {} as AnyEventObject },
  *run({ receive }) {
    // On the real clock, the call is paused before or after its first attempt. Either way, it shows its key.
    const transfer = ({ idempotencyKey: _ }: { idempotencyKey: string }): void => {
      throw new Error('the bank responded with 504')
    }
    yield* receive('GO')
    yield* undo(() => step('put back', () => {}))
    yield* step('transfer', transfer, {
      input: { cents: 8_517, iban: 'DE02' },
      retry: { initialMs: 5, pauseAfterMs: 1 },
    })
  },
})

/** It has a compensation, two events in its mailbox, and a paused call. At its first entry it had none of them. */
export async function owingWithdrawal(client: Client, key: string) {
  const actor = client.actor(withdrawal, key)
  await actor.start()
  for (const type of ['GO', 'CREDIT', 'CREDIT']) await actor.send({ type })
  await until(async () => (await actor.pending()).find(({ state }) => state === 'paused'))
  return actor
}

export function* refusedRefund(): Step<void> {
  yield* undo(() => step('refund', () => Promise.reject(new NonRetryableError('refused'))))
  throw new NonRetryableError('sold out')
}

/** Such as `call transfer` or `event CREDIT 2`. */
export function inShort(debts: readonly Debt[] = []): string[] {
  return debts.map(({ kind, call, event, count, mayReturn }) =>
    [kind, call, event, count, mayReturn && 'may return'].filter(Boolean).join(' '),
  )
}

export function keptLines() {
  const lines: string[] = []
  const at =
    (level: string) =>
    (...line: unknown[]) =>
      void lines.push(`${level} ${JSON.stringify(line)}`)
  return {
    lines,
    warn: at('warn'),
    error: at('error'),
    matching: (text: string) => lines.filter(line => line.includes(text)),
  }
}

/** Requests with a body are posted. */
export function requestsTo(runtime: { fetch(request: Request): Promise<Response> }) {
  return async <Reply>(route: string, body?: object): Promise<Reply> => {
    const init = body && {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    const response = await runtime.fetch(new Request(`http://127.0.0.1/${route}`, init))
    assert.ok(response.ok, await response.clone().text())
    return (await response.json()) as Reply
  }
}
