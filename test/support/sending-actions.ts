/** A machine that sends with `ref.send()` from every place where XState allows it. */
import { EventEmitter } from 'node:events'
import { type AnyActorRef, assign, enqueueActions, setup } from 'xstate'
import { defineMachine, ref } from '#runtime/index.ts'

export const outside = new EventEmitter()

const ping = (how: string) => ({ type: 'PING', how })
const heard = (how: string) => ({ type: 'HEARD', how })

const item = setup({ types: { events: {} as { type: 'PING'; how: string } } }).createMachine({
  id: 'item',
  on: { PING: { actions: ({ self, event }) => self._parent!.send(heard(event.how)) } },
})

const machine = setup({
  types: {
    context: {} as { items: AnyActorRef[]; heard: string[] },
    events: {} as { type: string; how?: string; to?: AnyActorRef; keys?: string[]; count?: number },
  },
  actors: { item },
  actions: { notify: (_, { to }: { to: AnyActorRef }) => to.send(ping('params')) },
}).createMachine({
  id: 'sender',
  context: ({ spawn }) => ({ items: [spawn('item', { id: 'first' })], heard: [] }),
  on: {
    HEARD: { actions: assign({ heard: ({ context, event }) => [...context.heard, event.how!] }) },
    context: { actions: ({ context }) => context.items[0]!.send(ping('context')) },
    self: { actions: ({ self }) => self.send(heard('self')) },
    event: { actions: ({ event }) => event.to!.send(heard('event')) },
    params: { actions: { type: 'notify', params: ({ context }) => ({ to: context.items[0]! }) } },
    children: { actions: ({ self }) => self.getSnapshot().children.first!.send(ping('children')) },
    enqueued: {
      actions: enqueueActions(({ context, enqueue }) =>
        enqueue(() => context.items[0]!.send(ping('enqueued'))),
      ),
    },
    enqueuing: { actions: enqueueActions(({ context }) => context.items[0]!.send(ping('enqueuing'))) },
    spawned: {
      actions: assign(({ context, spawn }) => {
        const child = spawn('item')
        child.send(ping('spawned') as never)
        return { items: [...context.items, child] }
      }),
    },
    kept: {
      actions: enqueueActions(({ enqueue }) => {
        let child: AnyActorRef
        enqueue.assign(({ context, spawn }) => {
          child = spawn('item')
          return { items: [...context.items, child] }
        })
        enqueue(() => child.send(ping('kept')))
      }),
    },
    promise: {
      actions: async ({ self }) => {
        await Promise.resolve()
        ref('sender', self.id.split('/')[1]!).send(heard('promise'))
      },
    },
    listener: { actions: ({ self }) => void outside.once('ring', () => self.send(heard('listener'))) },
    OTHERS: {
      actions: ({ event }) => {
        for (const key of event.keys!) ref('sender', key).send(heard('other'))
      },
    },
    MANY: {
      actions: [
        assign({ items: ({ spawn, event }) => Array.from({ length: event.count! }, () => spawn('item')) }),
        ({ context }) => {
          for (const [index, child] of context.items.entries()) child.send(ping(`${index}`))
        },
      ],
    },
  },
})

export const senderWith = (executor?: 'reference') => defineMachine({ machine, version: '1', executor })

/** The events that make a sender hear their own type. */
export const WAYS = [
  ...['context', 'self', 'event', 'params', 'children', 'enqueued'],
  ...['enqueuing', 'spawned', 'kept', 'promise', 'listener'],
]
