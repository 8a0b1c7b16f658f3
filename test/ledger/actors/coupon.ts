/** A coupon mails its code when it is issued, and can be redeemed once it is unlocked. The mail always fails. */

import { assign, sendTo, setup } from 'xstate'
import { defineMachine, ref } from '#runtime/index.ts'

const machine = setup({
  types: { context: {} as { isUnlocked: boolean; redeemed: number } },
  actions: {
    mailCode: () => {
      throw new Error('the mail provider is down')
    },
  },
}).createMachine({
  id: 'coupon',
  context: { isUnlocked: false, redeemed: 0 },
  initial: 'draft',
  on: { PASS_ON: { actions: sendTo(({ event }) => ref('coupon', event.to), { type: 'REDEEM' }) } },
  states: {
    draft: { on: { ISSUE: { target: 'issued', actions: 'mailCode' } } },
    issued: {
      on: {
        UNLOCK: { actions: assign({ isUnlocked: true }) },
        REDEEM: {
          guard: ({ context }) => context.isUnlocked,
          actions: assign({ redeemed: ({ context }) => context.redeemed + 1 }),
        },
      },
    },
  },
})

export function couponOf(versioned: { version: string }) {
  return defineMachine({ ...versioned, machine })
}
