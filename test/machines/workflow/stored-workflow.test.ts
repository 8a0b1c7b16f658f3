import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { RecordedSteps } from '../../../machines/workflow/recorded-steps.js'
import { RowWriter } from '../../../machines/workflow/row-writer.js'
import { callsIn, WorkflowSnapshot, writeWorkflowState } from '../../../machines/workflow/stored-workflow.js'
import type { WorkflowData } from '../../../machines/workflow/workflow-data.js'

const EMPTY: WorkflowData = { status: 'active', waits: [], receives: [], context: {}, events: [] }
const RECORDED = RecordedSteps.none().head

test('a state has the same bytes and calls, whichever states were encoded before it', () => {
  const change = fc.record({
    at: fc.nat(300),
    removed: fc.oneof(fc.nat(2), fc.nat(200)),
    added: fc.oneof(fc.nat(2), fc.nat(200)),
    value: fc.oneof({ arbitrary: fc.string({ unit: 'binary' }), weight: 9 }, fc.constant(new Date(0))),
  })
  const property = fc.property(fc.array(change, { minLength: 10 }), changes => {
    const writer = new RowWriter()
    let data = EMPTY
    let count = 0
    for (const { at, removed, added, value } of changes) {
      const ids = Array.from({ length: added }, () => `step.${count++}`)
      const calls = ids.map(id => ({ id, hash: 'h', status: 'replied' as const, value }))
      data = {
        ...EMPTY,
        waits: data.waits.toSpliced(at, removed, ...ids),
        events: data.events.toSpliced(at, removed, ...ids.map(type => ({ type, value }))),
        calls: (data.calls ?? []).toSpliced(at, removed, ...calls),
      }
      const [bytes, expected] = [
        writeWorkflowState(RECORDED, data, writer),
        writeWorkflowState(RECORDED, data),
      ]
      assert.equal(Buffer.compare(bytes, expected), 0)
      assert.deepEqual([...callsIn(bytes)], [...callsIn(expected)])
    }
  })
  fc.assert(property, { seed: 1, numRuns: 10 })
})

test('an event is encoded once, however long it stays in the mailbox', () => {
  let reads = 0
  const event = () => ({
    get type() {
      reads++
      return 'e'
    },
  })
  const events = Array.from({ length: 100 }, event)
  const writer = new RowWriter()
  for (let first = 0; first < 50; first++)
    writeWorkflowState(RECORDED, { ...EMPTY, events: events.slice(first, first + 51) }, writer)
  assert.equal(reads, 100)
})

test('the value of a workflow with many pending steps has each of their names once, in order', () => {
  const many = Array.from({ length: 50 }, (_, index) => `a.${index + 2}`)
  const waits = [...many, 'b.2', 'b.x', 'b.3', 'b.1.2', 'b.1', 'b.', 'ab.2', 'a']
  assert.equal(new WorkflowSnapshot({ ...EMPTY, waits: many }).value, 'a')
  const names = Object.keys(new WorkflowSnapshot({ ...EMPTY, waits }).value as object)
  assert.deepEqual(names, ['a', 'b', 'b.x', 'b.1', 'b.', 'ab'])
})
