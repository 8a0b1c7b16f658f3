/** A client and a hook as a project exports them. Their inferred types must have names that it can import. */
import { defineWorkflow } from 'perdure'
import { createClient } from 'perdure/client'
import { useActor } from 'perdure/react'

export const ticket = defineWorkflow({
  type: 'ticket',
  version: '1',
  context: { seat: 1 },
  selectors: { seat: ({ context }) => context.seat },
  *run() {},
})

export const client = createClient<[typeof ticket]>({ url: '/perdure' })
export const handle = createClient<{ seat: typeof ticket }>({ url: '/perdure' }).actor('seat', 't-1')
export const useTicket = (key: string) => useActor(client.actor('ticket', key))
export const useSeat = () => useActor(handle, { select: 'seat' })
export const start = () => handle.start()
export const seats = (): (number | undefined)[] => [useSeat().data, useTicket('t-1').data?.context.seat]
