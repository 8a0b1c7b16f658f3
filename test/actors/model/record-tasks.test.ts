import assert from 'node:assert/strict'
import { test } from 'node:test'
import { earliestTasks, type Invocation, type Task, withTask } from '#actors/model/record.ts'

const waiting = (dueAt: number): Task => ({ input: dueAt, attempt: 2, state: 'waiting', dueAt })
const DONE: Task = { input: undefined, attempt: 1, state: 'done' }

test('the earliest of many tasks follow each change, in newer and older versions of an invocation', () => {
  const tasks = new Array<Task>(500)
    .fill(DONE)
    .with(3, waiting(30))
    .with(400, waiting(10))
    .with(401, waiting(20))
  const first: Invocation = { id: 'e', src: 'e', epoch: 1, startedAt: 0, position: 1, deadlineAt: 99, tasks }
  const second = withTask(first, 400, DONE)
  const third = withTask(second, 401, DONE)
  const fourth = withTask(third, 3, DONE)
  const dueAt = (invocation: Invocation) =>
    earliestTasks(invocation).find(task => task.state === 'waiting')?.dueAt
  assert.deepEqual([first, second, third, fourth, first].map(dueAt), [10, 20, 30, undefined, 10])
})
