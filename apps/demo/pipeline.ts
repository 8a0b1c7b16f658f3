/**
 * The processes of the demo: the runtime, with its supervisor, and the payment gateway.
 */
import { ledgerFile, logFile } from './demo-directory.ts'
import type { GatewayFaults } from './gateway/faults.ts'
import { startGateway } from './gateway/start-gateway.ts'
import { Supervisor } from './supervisor.ts'

export interface PipelineOptions {
  /** Directory for all files. */
  readonly directory: string
  /** Simulated faults of the payment gateway. */
  readonly faults?: Partial<GatewayFaults>
  /** Aborts the work in `race`. */
  readonly signal?: AbortSignal
}

export interface Pipeline {
  readonly supervisor: Supervisor
  /**
   * Waits for the work, unless a process fails or the demo is aborted first.
   * @throws PerdureError `Unavailable` when a process ends unexpectedly, the signal's reason, or the error of the work.
   */
  race<Result>(work: Promise<Result>): Promise<Result>
  /** Stops all processes at once. */
  end(): Promise<void>
}

/** @throws PerdureError `Unavailable` when a process does not start. */
export async function startPipeline({ directory, faults = {}, signal }: PipelineOptions): Promise<Pipeline> {
  const gateway = await startGateway({ ledger: ledgerFile(directory), log: logFile(directory), faults })
  const supervisor = new Supervisor(directory, gateway)
  const end = async () => {
    await supervisor.abandon()
    await gateway.stop()
  }
  try {
    await supervisor.start()
  } catch (error) {
    await end()
    throw error
  }
  return {
    supervisor,
    end,
    // `supervisor.failed` also resolves after an orderly stop. The race then still waits for the work's own result.
    race: work => Promise.race([work, supervisor.failed.then(() => work), aborted(signal)]),
  }
}

/** Never resolves; rejects with the signal's reason. */
function aborted(signal: AbortSignal | undefined): Promise<never> {
  return new Promise((_, reject) => {
    signal?.addEventListener('abort', () => reject(signal.reason))
    if (signal?.aborted) reject(signal.reason)
  })
}
