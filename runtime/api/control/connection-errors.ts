/**
 * Ways in which a runtime in another process fails to answer. Users see `Unavailable` in each case; the client must tell them apart,
 * since after some of them the request may have been applied.
 */
import { UnavailableError } from '../../../actors/errors.js'

/** No runtime accepted the request: it was certainly not applied. */
export class NotRunningError extends UnavailableError {
  constructor(directory: string, why = 'none is running there', todo = START_ONE) {
    super(`no runtime answers on ${directory}: ${why}. ${todo}`)
  }
}

const START_ONE =
  "Start one on that directory (createRuntime with this path, or 'perdure run'), " +
  'or look whether it is the directory you mean'

/** A process holds the directory but has no control socket: the request was certainly not applied. */
export class NoSocketError extends NotRunningError {
  constructor(directory: string, pid: number) {
    super(
      directory,
      `process ${pid} has the directory and has opened no control socket`,
      "It is starting, or was told 'control: false': then reach it by its HTTP handler, if it serves one",
    )
  }
}

/** The runtime stopped before it answered: the request may have been applied. */
export class ConnectionLostError extends UnavailableError {
  constructor(directory: string) {
    super(`the runtime on ${directory} went away before it answered; ask again, a command with the same id`)
  }
}

/** The runtime accepted the request and did not answer in time: the request may have been applied. */
export class SilentError extends UnavailableError {
  constructor(directory: string, replyMsMax: number) {
    super(
      `the runtime on ${directory} has not answered for ${replyMsMax} ms; ask again, a command with the same id`,
    )
  }
}
