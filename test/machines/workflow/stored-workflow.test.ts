import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { ActorEvent } from '#actors/model/command.ts'
import { patchOf } from '#journal/segment/patch.ts'
import type { StoredCall } from '#machines/workflow/calls.ts'
import { Mailbox } from '#machines/workflow/mailbox.ts'
import { PendingWaits, type Wait } from '#machines/workflow/pending-waits.ts'
import { RecordedSteps } from '#machines/workflow/recorded-steps.ts'
import { callsIn, WorkflowSnapshot, writeWorkflowState } from '#machines/workflow/stored-workflow.ts'
import { LongData, type WorkflowData } from '#machines/workflow/workflow-data.ts'

const EMPTY: WorkflowData = { status: 'active', waits: [], receives: [], context: {}, events: [] }
const RECORDED = RecordedSteps.none().head

/** Changes the lists of a workflow in place, as its body does. */
class Lists {
  readonly waits = new PendingWaits<Wait>()
  readonly mailbox = new Mailbox({ events: [] })

  add(id: string, event: ActorEvent, call?: StoredCall): void {
    this.waits.add({ id, number: 0 })
    this.mailbox.add(event, call)
  }

  remove(id: string): void {
    this.waits.delete(this.waits.get(id)!)
    this.mailbox.consume([this.mailbox.claim(({ type }) => (type === id ? 'receive' : undefined))!])
  }

  get data(): LongData {
    return new LongData(EMPTY, this.waits.share(), this.mailbox.share())
  }
}

test('a state has the same bytes and calls, whichever states were encoded before it', async () => {
  const change = fc.record({
    at: fc.nat(300),
    removed: fc.oneof(fc.nat(2), fc.nat(200)),
    added: fc.oneof(fc.nat(2), fc.nat(200)),
    value: fc.oneof({ arbitrary: fc.string({ unit: 'binary' }), weight: 9 }, fc.constant(new Date(0))),
  })
  const property = fc.property(fc.array(change, { minLength: 10 }), changes => {
    const lists = new Lists()
    let count = 0
    const states = changes.map(({ at, removed, added, value }) => {
      for (const id of lists.waits.ids.slice(at, at + removed)) lists.remove(id)
      for (const id of Array.from({ length: added }, () => `step.${count++}`))
        lists.add(id, { type: id, value }, { id, hash: 'h', status: 'replied', value })
      return lists.data
    })
    for (const data of [...states, states[0]!]) {
      const [bytes, expected] = [writeWorkflowState(RECORDED, data), writeWorkflowState(RECORDED, data.plain)]
      assert.equal(Buffer.compare(bytes, expected), 0)
      assert.deepEqual([...callsIn(bytes)], [...callsIn(expected)])
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 3 })
})

test('when an event leaves a long mailbox, few of the others are encoded again, and the patch is short', () => {
  let reads = 0
  const lists = new Lists()
  for (let index = 0; index < 900; index++)
    lists.add(`e${index}`, {
      type: `e${index}`,
      get text() {
        reads++
        return 'the same in each event'.repeat(5)
      },
    })
  const before = writeWorkflowState(RECORDED, lists.data)
  reads = 0
  lists.remove('e0')
  const after = writeWorkflowState(RECORDED, lists.data)
  assert.ok(reads < 100, `${reads} events were read`)
  assert.ok(patchOf(before, after)!.length < 200)
})

test('the value of a workflow with many pending steps has each of their names once, in order', () => {
  const many = Array.from({ length: 50 }, (_, index) => `a.${index + 2}`)
  const waits = [...many, 'b.2', 'b.x', 'b.3', 'b.1.2', 'b.1', 'b.', 'ab.2', 'a']
  assert.equal(new WorkflowSnapshot({ ...EMPTY, waits: many }).value, 'a')
  const names = Object.keys(new WorkflowSnapshot({ ...EMPTY, waits }).value as object)
  assert.deepEqual(names, ['a', 'b', 'b.x', 'b.1', 'b.', 'ab'])
})
