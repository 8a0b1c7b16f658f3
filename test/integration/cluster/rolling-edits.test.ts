/** An edit that adds a field, an `invoke` and an `after`, in a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyStateMachine, assign, createMachine } from 'xstate'
import { FORMAT_OF } from '#actors/model/formats.js'
import { namesOf } from '#cluster/connection/names.js'
import { OperatorSettings, WRITTEN_FORMAT } from '#cluster/members/operator-settings.js'
import { holdFormat } from '#cluster/members/written-format.js'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.js'
import { activity, defineMachine } from '#runtime/index.js'
import { connectionFor } from '#test/support/cluster-log.js'
import { deployments, owningAll } from '#test/support/deployments.js'
import { until } from '#test/support/until.js'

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

const writingMarks = (...members: ClusterMember[]) =>
  until(() => members.every(({ membership }) => membership.format >= FORMAT_OF.workMarks) || undefined)

test('an edit is rolled out on three members, back and out again: no event is lost, and each call runs once', async t => {
  const deploy = await deployments(t)
  const fees: number[] = []
  const warnings: string[] = []
  const options = {
    logger: { warn: (_: object, message: string) => void warnings.push(message), error() {} },
  }
  const [before, after] = [orderWith({}), orderWith({ hasFee: true, hasWork: true }, fees)]
  const members: ClusterMember[] = []
  for (const index of [0, 1, 2]) members.push(await deploy(`m${index}`, [before]))
  await owningAll(...members)
  await writingMarks(...members)
  const all = [1, 2, 3, 4, 5, 6, 7, 8, 9]
  let running = before
  const order = (number: number) => members[0]!.actor(running, `o-${number}`)
  const charged = (numbers: number[]) => Promise.all(numbers.map(number => order(number).waitFor(isCharged)))
  await Promise.all(all.map(number => order(number).start(100 * number)))
  const roll = async (definition: typeof before) => {
    running = definition
    for (const index of [0, 1, 2]) {
      await members[index]!.stop()
      members[index] = await deploy(`m${index}`, [definition], { options })
      await owningAll(...members)
      await Promise.all(all.map(number => order(number).ask({ type: 'NOTE' })))
    }
  }

  await roll(after)
  assert.match(warnings.join('\n'), /an 'invoke' of the state 'open' has not begun/)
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

test('a cluster that is held at format 7 refuses `begin`, and an edit that only its fields show', async t => {
  const deploy = await deployments(t)
  const before = orderWith({})
  await (await deploy('m', [before])).stop()
  const cluster = { connection: await connectionFor(t, deploy.url), names: namesOf() }
  await new OperatorSettings(cluster).change(WRITTEN_FORMAT, 1, known => ({ ...known, written: 7 }))
  await holdFormat(cluster, true, 2)
  const old = await deploy('m', [before])
  await old.actor(before, 'o').start(500)
  await old.stop()
  await assert.rejects(
    deploy('m', [orderWith({ hasFee: true })]),
    /fields .* cannot change while the cluster writes format 7/,
  )

  const fees: number[] = []
  const after = orderWith({ hasFee: true, hasWork: true }, fees)
  const member = await deploy('m', [after])
  await assert.rejects(member.actor(after, 'o').upgrade({ begin: true }), /'begin' is unavailable/)
  await assert.rejects(member.batch('begin', after, {}, BEGIN), /'begin' is unavailable/)
  await holdFormat(cluster, false, 3)
  await writingMarks(member)
  await member.actor(after, 'o').upgrade({ begin: true })
  await member.actor(after, 'o').waitFor(isCharged)
  assert.deepEqual(fees, [5])
})
