/** Compares the calls in a state that today's code has rebuilt from a history with those that the workflow has recorded. */
import type { RecordedCalls } from '../../actors/model/logic.js'
import { stepId } from './pending-waits.js'
import { RecordedInputs } from './recorded-inputs.js'
import type { Recorded, RecordedSteps } from './recorded-steps.js'

export const recordedCalls: RecordedCalls<{ readonly recorded: RecordedSteps }> = {
  isSameRun: (rebuilt, present) => isSameEntry(rebuilt.recorded.read()[0], present.recorded.read()[0]),

  changed(rebuilt, present, which) {
    const rows = rebuilt.recorded.read()
    const shared = present.recorded.read().filter((row, index) => isSameEntry(row, rows[index]))
    const recorded = new RecordedInputs(shared.flatMap(({ inputs = [] }) => inputs))
    const finished = new Set(rows.flatMap(({ outcomes }) => outcomes.map(({ id }) => id)))
    for (const [name, firstUse, ...hashes] of rows.flatMap(({ inputs = [] }) => inputs))
      for (const [index, hash] of hashes.entries()) {
        const id = stepId(name, firstUse + index)
        const differs = (recorded.hashOf(name, firstUse + index) ?? hash) !== hash
        if (differs && (which === 'all' || finished.has(id))) return id
      }
    return undefined
  },
}

function isSameEntry(one: Recorded | undefined, other: Recorded | undefined): boolean {
  return one !== undefined && one.at === other?.at && one.seed === other.seed
}
