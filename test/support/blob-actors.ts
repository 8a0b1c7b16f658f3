/** Actors that pass blobs on, and helpers to make and compare blobs. */
import { createHash } from 'node:crypto'
import { assign, setup } from 'xstate'
import { activity, defineMachine, defineWorkflow, starts } from '#runtime/index.ts'
import { until } from './until.ts'

/** Bytes that repeat a text, by which they can be found in files. */
export function bytesOf(text: string, size: number): Buffer<ArrayBuffer> {
  const bytes = Buffer.alloc(size, text)
  for (let at = 0; at + 4 <= size; at += 4_000) bytes.writeUInt32LE(at, at)
  return bytes
}

export async function sha256(of: Blob | Uint8Array): Promise<string> {
  return createHash('sha256')
    .update(of instanceof Blob ? new Uint8Array(await of.arrayBuffer()) : of)
    .digest('hex')
}

/** Resolves once the bytes of a stored blob can no longer be read. */
export function gone(blob: Blob): Promise<true> {
  return until(() =>
    blob.arrayBuffer().then(
      () => undefined,
      error => error.code === 'NotFound' || undefined,
    ),
  )
}

export type ShelfEvent =
  { type: 'PUT'; item: Blob } | { type: 'NOTE'; text: string } | { type: 'CLEAR' | 'MAKE' | 'END' }

export function shelfWith(options: { type: string; retainMs?: number; keep?: { entries: number } }) {
  const machine = setup({
    types: {
      input: {} as { item?: Blob; isBroken?: boolean },
      context: {} as { item: Blob | undefined; log: string[] },
      events: {} as ShelfEvent,
    },
  }).createMachine({
    id: options.type,
    context: ({ input }) => {
      if (input.isBroken === true) throw new Error('broken')
      return { item: input.item, log: [] }
    },
    initial: 'open',
    states: {
      open: {
        on: {
          PUT: {
            actions: assign(({ context, event: { item } }) => ({
              item,
              log: [...context.log, `${item.size} ${item.type}`],
            })),
          },
          NOTE: { actions: assign(({ context, event }) => ({ log: [...context.log, event.text] })) },
          CLEAR: { actions: assign({ item: undefined }) },
          MAKE: { actions: assign({ item: () => new Blob(['made in a step']) }) },
          END: 'ended',
        },
      },
      ended: { type: 'final' },
    },
  })
  return defineMachine({ ...options, version: '1', machine, create: () => ({}) })
}

export const shelf = shelfWith({ type: 'shelf' })

const blobActivities = {
  render: activity(async ({ input }: { input: { text: string; size: number } }) => ({
    file: new File([bytesOf(input.text, input.size)], 'report.pdf', { type: 'application/pdf' }),
  })),
  /** As an upload would use it: `FormData` copies the internal bytes of a blob. */
  upload: activity(async ({ input }: { input: Blob }) => {
    const form = new FormData()
    form.append('file', input, 'copy')
    return { hash: await sha256(form.get('file') as Blob), same: input }
  }),
  /** Returns the same bytes as a new blob. */
  copy: activity(async ({ input }: { input: Blob }) => new Blob([input], { type: 'text/plain' })),
}

/** Passes a file through three activities, and waits for `GO` before the last two. */
export const report = defineWorkflow({
  type: 'report',
  version: '1',
  types: { events: {} as { type: 'GO'; item?: Blob } },
  actors: blobActivities,
  context: {} as { file?: File },
  *run({ render, upload, copy, receive, context }, input: { text: string; size: number }) {
    const { file } = yield* render(input)
    context.file = file
    yield* receive('GO')
    const { hash, same } = yield* upload(file)
    return { seen: `${file.name} ${file.type} ${file.size}`, hash, copy: yield* copy(same) }
  },
})

/** Hands its input to another root, and is removed at once. */
export const courier = defineWorkflow({
  type: 'courier',
  version: '1',
  retainMs: 0,
  actors: { deliver: starts(shelf) },
  *run({ deliver, race, sleep, continueAsNew }, input: { item: Blob; to: string[] }) {
    const [key, ...rest] = input.to
    if (key === undefined) return
    yield* race({
      ended: deliver({ key, input: { item: input.item }, cancel: 'abandon' }),
      started: sleep(0),
    })
    yield* continueAsNew({ item: input.item, to: rest })
  },
})
