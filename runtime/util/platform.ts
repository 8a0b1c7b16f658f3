/** Refuses a process in which a runtime could not keep its promises. */
import { SetupError } from '../../actors/errors/errors.js'

/** Steps and stops replace properties of these for a moment. */
const REPLACED_IN: Readonly<Record<string, object>> = {
  Math,
  Error,
  'Date.prototype': Date.prototype,
  'Map.prototype': Map.prototype,
  'Set.prototype': Set.prototype,
  'the prototype of generators': Object.getPrototypeOf(function* () {}).prototype,
}

/** @throws SetupError `Unsupported` */
export function assertSupportedPlatform(): void {
  if (Reflect.get(process, 'permission') !== undefined)
    throw new SetupError(
      'Unsupported',
      "a runtime cannot run under Node's --permission, which forbids fsync: start this process without it, or run the runtime in another process and connect to it",
    )
  const frozen = Object.keys(REPLACED_IN).filter(name => Object.isFrozen(REPLACED_IN[name]))
  if (frozen.length > 0)
    throw new SetupError(
      'Unsupported',
      `a runtime replaces some built-in functions during a step, but this process has frozen ${frozen.join(', ')}: ` +
        'start it without --frozen-intrinsics or the code that freezes them, or run the runtime in another process and connect to it',
    )
}
