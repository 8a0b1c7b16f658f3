/**
 * Keeps the host's `AsyncLocalStorage`s apart. A callback inherits the context of whoever has scheduled it, and the engine is woken by
 * any request. So what serves all requests runs in an empty context.
 */
import { AsyncResource } from 'node:async_hooks'

const TYPE = 'Perdure'

/**
 * A resource that belongs to no context. This module may be loaded within a request, and Node.js has no public way to
 * leave all contexts. So the stores that the resource has inherited are removed. Their symbols change between versions
 * of Node.js, so all symbols are cleared except those of the resource's ids.
 */
let empty = new AsyncResource(TYPE)
for (const key of Object.getOwnPropertySymbols(empty))
  if (!key.description?.endsWith('async_id_symbol')) Reflect.set(empty, key, undefined)

const newScope = (): AsyncResource => new AsyncResource(TYPE)

/** A WebAssembly module that calls its import when it starts: `(module (import "host" "run" (func)) (start 0))`. */
const CALLS_ITS_IMPORT = '0061736d01000000010401600000020c0104686f73740372756e0000080100'

/**
 * Makes the empty context under Bun, which hides a resource's stores, and passes them to all timers and listeners. Bun
 * does start a WebAssembly module in no context, so the resource is created there.
 */
function emptyUnderBun(): Promise<unknown> {
  const run = () => {
    empty = newScope()
  }
  return Reflect.get(globalThis, 'WebAssembly').instantiate(Buffer.from(CALLS_ITS_IMPORT, 'hex'), {
    host: { run },
  })
}

const emptied = 'Bun' in globalThis ? emptyUnderBun() : undefined

/** As `inEmptyContext`, for work that may begin right after this module was loaded. */
export function startInEmptyContext<Result>(start: () => Promise<Result>): Promise<Result> {
  return emptied?.then(() => inEmptyContext(start)) ?? inEmptyContext(start)
}

/**
 * Runs `work` outside every `AsyncLocalStorage` of the caller. Each call has a scope of its own, so that a store which
 * `work` sets with `enterWith` reaches nobody else.
 */
export function inEmptyContext<Result>(work: () => Result): Result {
  return empty.runInAsyncScope(newScope).runInAsyncScope(work)
}

/** The listener will run in the context of this call, whoever notifies it. */
export function inOwnContext<Item, Result>(listener: (item: Item) => Result): (item: Item) => Result {
  const scope = newScope()
  return item => scope.runInAsyncScope(listener, undefined, item)
}
