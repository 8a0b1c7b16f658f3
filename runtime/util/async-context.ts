/**
 * Keeps the host's `AsyncLocalStorage`s apart. A callback inherits the context of whoever has scheduled it, and the engine is woken by
 * any request. So what serves all requests runs in an empty context.
 */
import { AsyncResource } from 'node:async_hooks'

const TYPE = 'Perdure'

/**
 * This module may be loaded within a request too, and Node has no public way to leave all contexts. So the stores that the resource has
 * inherited are removed: one symbol for each until Node 22, and one for all since.
 */
const empty = new AsyncResource(TYPE)
for (const key of Object.getOwnPropertySymbols(empty))
  if (key.description === 'kResourceStore' || key.description === 'context_frame')
    Reflect.set(empty, key, undefined)

const newScope = (): AsyncResource => new AsyncResource(TYPE)

/** Each call has a scope of its own, so that a store which `work` sets with `enterWith` reaches nobody else. */
export function inEmptyContext<Result>(work: () => Result): Result {
  return empty.runInAsyncScope(newScope).runInAsyncScope(work)
}

/** The listener will run in the context of this call, whoever notifies it. */
export function inOwnContext<Item, Result>(listener: (item: Item) => Result): (item: Item) => Result {
  const scope = newScope()
  return item => scope.runInAsyncScope(listener, undefined, item)
}
