/** Refuses a process in which a runtime could not keep its promises. */
import { SetupError } from '../../actors/errors/errors.js'

/** @throws SetupError `Unsupported` */
export function assertSupportedPlatform(): void {
  if (Reflect.get(process, 'permission') !== undefined)
    throw new SetupError(
      'Unsupported',
      "a runtime cannot run under Node's --permission, which forbids fsync: start this process without it, or run the runtime in another process and connect to it",
    )
}
