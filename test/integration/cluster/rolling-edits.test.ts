/** An edit that adds a field, an `invoke` and an `after`, in a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyStateMachine, assign, createMachine } from 'xstate'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { activity, defineMachine } from '#runtime/index.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { untilEqual } from '#test/support/until.ts'

const BEGIN = { upgrade: { begin: true } } as const
const isCharged = ({ context }: { context: { isCharged?: true } }) => context.isCharged === true

function orderWith({ hasFee = false, hasWork = false }, fees: number[] = []) {
  const charge = activity(async ({ input }: { input: number }) => void fees.push(input))
  const work = {
    invoke: {
      src: 'charge',
      input: ({ context }: { context: { fee: number } }) => context.fee,
      onDone: { actions: assign({ isCharged: true }) },
    },
    after: { 3600000: 'expired' },
  }
  const config = {
    id: 'order',
    context: ({ input }: { input: number }) => ({ notes: 0, ...(hasFee && { fee: input / 100 }) }),
    on: { NOTE: { actions: assign({ notes: ({ context }) => context.notes + 1 }) } },
    initial: 'open',
    states: { open: hasWork ? work : {}, expired: {} },
  }
  const machine: AnyStateMachine = createMachine(config as never, { actors: { charge } })
  return defineMachine({ machine, version: '1' })
}

test('an edit is rolled out on three members, back and out again: no event is lost, and each call runs once', async t => {
  const deploy = await deployments(t)
  const fees: number[] = []
  const [before, after] = [orderWith({}), orderWith({ hasFee: true, hasWork: true }, fees)]
  const members: ClusterMember[] = []
  for (const index of [0, 1, 2]) members.push(await deploy(`m${index}`, [before]))
  await owningAll(...members)
  const all = [1, 2, 3, 4, 5, 6, 7, 8, 9]
  let running = before
  const order = (number: number) => members[0]!.actor(running, `o-${number}`)
  const charged = (numbers: number[]) => Promise.all(numbers.map(number => order(number).waitFor(isCharged)))
  await Promise.all(all.map(number => order(number).start(100 * number)))
  const roll = async (definition: typeof before) => {
    running = definition
    for (const index of [0, 1, 2]) {
      await members[index]!.stop()
      members[index] = await deploy(`m${index}`, [definition])
      await owningAll(...members)
      await Promise.all(all.map(number => order(number).ask({ type: 'NOTE' })))
    }
  }

  await roll(after)
  const unbegun = async () =>
    (await members[0]!.problems()).filter(({ activity }) => activity === '(unbegun)')
  await untilEqual(async () => (await unbegun()).map(({ count }) => count), [all.length])
  assert.equal(fees.length, 0)
  for (const number of [1, 2, 3]) await order(number).upgrade({ begin: true })
  await charged([1, 2, 3])
  await roll(before)
  await roll(after)
  assert.deepEqual(fees.toSorted(), [1, 2, 3])
  const batch = await members[0]!.batch('begin', after, {}, BEGIN)
  assert.equal((await batch.output()).applied, all.length)
  assert.deepEqual(
    (await charged(all)).map(({ context }) => context),
    all.map(fee => ({ notes: 9, fee, isCharged: true })),
  )
  assert.deepEqual(fees.toSorted(), all)
})
