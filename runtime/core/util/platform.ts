/** Refuses a process in which a runtime could not keep its promises. */
import { SetupError } from '#actors/errors/errors.ts'
import type { HostLogger } from './default-logger.ts'

const frozenAmong = (objects: Readonly<Record<string, object>>): string =>
  Object.keys(objects)
    .filter(name => Object.isFrozen(objects[name]))
    .join(', ')

/** @throws SetupError `Unsupported` */
export function assertSupportedPlatform(logger: HostLogger): void {
  if (Reflect.get(process, 'permission') !== undefined)
    throw new SetupError(
      'Unsupported',
      "a runtime cannot run under Node's --permission, which forbids fsync: start this process without it, or run the runtime in another process and connect to it",
    )
  const frozen = frozenAmong({ Math, Error })
  if (frozen !== '')
    throw new SetupError(
      'Unsupported',
      `a runtime replaces some built-in functions during a transition, but this process has frozen ${frozen}: ` +
        'start it without --frozen-intrinsics or the code that freezes them, or run the runtime in another process and connect to it',
    )
  if (Object.isFrozen(Error.prototype))
    throw new SetupError(
      'Unsupported',
      'errors cannot be given their names, because this process has frozen Error.prototype: remove the code that freezes it',
    )
  const inherited = Object.keys(Object.prototype).join(', ')
  if (inherited !== '')
    throw new SetupError(
      'Unsupported',
      `this process has added ${inherited} to Object.prototype, which would count as a field of every stored object: ` +
        'remove it, or add it with Object.defineProperty so that it is not enumerable',
    )
  const prototypes = frozenAmong({ Date: Date.prototype, Map: Map.prototype, Set: Set.prototype })
  if (prototypes !== '')
    logger.warn(
      { prototypes },
      'this process has frozen built-in prototypes, so date.constructor === Date is false in a transition: libraries such as dequal then find all dates equal',
    )
  if (Object.isFrozen(Object.getPrototypeOf(function* () {}).prototype))
    logger.warn(
      {},
      'this process has frozen the prototype of generators, so a transition that stops a workflow or a task fails',
    )
}
