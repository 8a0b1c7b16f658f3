/** A `receive` is edited while a run waits in it. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { type AnyDefinition, defineWorkflow } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

const DAY = { timeoutMs: '1d' }

const approval = (options: object = {}, types = ['APPROVE']): AnyDefinition =>
  defineWorkflow({
    type: 'order',
    version: '1',
    *run({ receive }) {
      return yield* receive(types, options)
    },
  })

const notesOf = (deploys: Deploys): string[] =>
  deploys.waiting().missed.map(({ actor, what }) => `${actor}: ${what}`)

/** Starts the run `old` before the edit, and the run `new` after it. */
async function edited(t: TestContext, before: AnyDefinition, after: AnyDefinition): Promise<Deploys> {
  const deploys = new Deploys(t)
  await deploys.deploy(before)
  await deploys.send('old', 'REJECT')
  assert.deepEqual(notesOf(deploys), [])
  await deploys.deploy(after)
  await deploys.send('new')
  assert.deepEqual(deploys.waiting().differences, [])
  return deploys
}

test('a run whose timeout was removed waits for its event beyond the old time', async t => {
  const deploys = await edited(t, approval(DAY), approval())
  assert.deepEqual(notesOf(deploys), [
    "order/old: a 'receive' of APPROVE began with a timeout that the code no longer has",
  ])
  await deploys.runtime.advance('2d')
  await deploys.runtime.crash()
  assert.equal((await deploys.state('old')).status, 'active')
  assert.match(deploys.logged.join(), /goes on waiting/)
  assert.deepEqual(notesOf(deploys), [])
  await deploys.send('old', 'APPROVE')
  assert.deepEqual((await deploys.state('old')).output, { type: 'APPROVE' })
})

test('an entry of an earlier format still ends the wait at a removed timeout', () => {
  const run = new SteppedWorkflow(approval(DAY), PAST_FORMAT_OF.removedTimeouts - 1)
  run.definition = approval()
  run.step({ type: 'timer', id: 'receive', event: { type: 'receive' } })
  assert.equal(run.snapshot.status, 'done')
})

test('a run that misses a new date is named', async t => {
  assert.deepEqual(notesOf(await edited(t, approval(), approval({ until: new Date('2100-01-01') }))), [
    "order/old: the timeout of a 'receive' of APPROVE has not begun: use 'upgrade' with 'begin' or 'dismiss'",
  ])
})

test('a run is named if its mailbox has an event that only the edit receives', async t => {
  const deploys = await edited(t, approval(), approval({}, ['APPROVE', 'REJECT']))
  assert.match(notesOf(deploys).join('\n'), /^order\/old: .* in the mailbox already.*$/)
  await deploys.send('old', 'APPROVE')
  assert.deepEqual((await deploys.state('old')).output, { type: 'REJECT' })
})
