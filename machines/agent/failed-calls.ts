/**
 * Passes the idempotency key of a failed tool call on to the call with which the model repeats it.
 *
 * Suppose a gateway pays a refund, but its reply is lost. The tool throws, and the model asks for the same refund
 * again. Under a new key, the gateway would pay a second time. Each failed call passes its key to exactly one later
 * call, so two equal vouchers that have both failed stay two.
 */
import { digest } from '#actors/codec/digest.ts'
import { type AgentData, answerOf, stepIdOf, type ToolInput } from './state.ts'

/** Keeps the state small if a tool fails again and again with new inputs. The oldest calls are forgotten first. */
const FAILED_CALLS_MAX = 256

type Call = Pick<ToolInput, 'toolName' | 'input'>

export function noteFailedCall(data: AgentData, { toolName, input }: Call, key: string): void {
  const failed = { hash: digest([toolName, input]), key, step: stepIdOf(answerOf(data)) }
  data.failedCalls = [...(data.failedCalls ?? []), failed].slice(-FAILED_CALLS_MAX)
}

/** Removes the oldest failed call that equals this call, and returns its key. */
export function takeKeyOfFailedCall(data: AgentData, { toolName, input }: Call): string | undefined {
  const { failedCalls = [] } = data
  if (failedCalls.length === 0) return undefined
  const hash = digest([toolName, input])
  // An equal call of the same step may start after the failure, but the model has meant it as a second call.
  const step = stepIdOf(answerOf(data))
  const failed = failedCalls.find(candidate => candidate.hash === hash && candidate.step !== step)
  if (failed !== undefined) data.failedCalls = failedCalls.filter(other => other !== failed)
  return failed?.key
}
