/** A store of money, and a runtime in virtual time, for the tests of messages between actors. */
import type { TestContext } from 'node:test'
import type { Limits } from '#actors/limits/limits.ts'
import { type AnyDefinition, defineStore } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { listeningLogger } from './engine-fixture.ts'

export const wallet = defineStore({
  type: 'wallet',
  version: '1',
  create: () => undefined,
  selectors: { cents: ({ context }) => context.cents },
  store: {
    context: { cents: 0 },
    on: { CREDIT: (context, event: { cents: number }) => ({ cents: context.cents + event.cents }) },
  },
})

export const creditOf = (key: string, cents: number) => ({ key, event: { type: 'CREDIT' as const, cents } })

export function withWallets(
  t: TestContext,
  actors: readonly AnyDefinition[],
  limits: Partial<Limits> = {},
  format?: () => number,
) {
  const logger = listeningLogger()
  const rt = new VirtualTimeRuntime({
    actors: [wallet, ...actors],
    limits,
    logger,
    ...(format && { format }),
  })
  t.after(() => rt.stop())
  return {
    rt,
    logged: logger.logged,
    centsOf: async (key: string) => (await rt.actor(wallet, key).getSnapshot())?.context.cents,
    outputOf: async (of: AnyDefinition, key: string): Promise<unknown> =>
      Object(await rt.actor(of, key).getSnapshot()).output,
  }
}
