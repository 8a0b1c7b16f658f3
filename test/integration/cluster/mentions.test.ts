/** `mentions` in a cluster: on two members, in its backup, with a shard that is down, and for limited clients. */
import assert from 'node:assert/strict'
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { permissionsOf } from '#cluster/index.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { type AnyDefinition, connect, type Mentions, type PerdureError } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { joinMember, owningAll } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import {
  assertAllFound,
  box,
  emailOf,
  eraseHalf,
  handleOf,
  plant,
  plantedActors,
  plantedOptions,
  plantedTexts,
  removed,
  textsIn,
} from '#test/support/planted-texts.ts'
import { textsInTables } from '#test/support/stored-columns.ts'

const logger = { warn() {}, error() {} }
const SHARDS = 3

test('it finds every place on two members and in their backup, and agrees with their tables', async t => {
  const members: ClusterMember[] = []
  const stopAll = () => Promise.all(members.splice(0).map(member => member.stop({ graceMs: 0 })))
  t.after(stopAll)
  const { url: servers } = await serverFor(t)
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const start = async (member: string, actors: AnyDefinition[]) => {
    const cluster = { servers, shards: SHARDS, member }
    members.push(await joinMember({ ...plantedOptions, actors, path: join(path, member), cluster, logger }))
    await owningAll(...members)
    return members.at(-1)!
  }
  await handleOf(await start('a', [removed]), removed, 'r').send({
    type: 'PUT',
    value: emailOf('removed-type'),
  })
  await stopAll()
  const member = await start('a', plantedActors)
  await start('b', plantedActors)
  await plant(member)
  await using client = await connect({ actors: [box], servers, logger })
  assertAllFound(await client.mentions(plantedTexts))
  for (const after of ['x', '{}', '[]', '[null]', `[{"shard":${SHARDS}}]`])
    await assert.rejects(member.api.mentions({ texts: ['nobody'], after }), { code: 'InvalidEvent' }, after)

  const backup = join(path, 'backup')
  await member.backup(backup)
  const inBackup = await perdure(backup, 'mentions', '--json', ...plantedTexts)
  assert.equal(inBackup.code, 0, inBackup.stderr)
  assertAllFound(JSON.parse(inBackup.stdout))
  appendFileSync(join(backup, 'events'), 'x')
  const damaged = await perdure(backup, 'mentions', emailOf('published'))
  assert.equal(damaged.code, 3)
  assert.match(damaged.stderr, /not read: the file 'events': .* is damaged/)
  assert.match(damaged.stdout, /box\/published +published/)

  const left = (await eraseHalf(member)).sort()
  const { stdout } = await perdure(undefined, 'mentions', '--json', '--nats', servers, ...plantedTexts)
  assert.deepEqual(textsIn(JSON.parse(stdout)), left)
  await stopAll()
  const journals = ['a', 'b'].flatMap(id =>
    Array.from({ length: SHARDS }, (_, n) => join(path, id, `shard-${n}`)),
  )
  const inTables = journals.flatMap(journal => textsInTables(journal, plantedTexts))
  assert.deepEqual([...new Set(inTables)].sort(), left)
})

test('a shard that is down fails the search, and a client that is limited to types is refused', async t => {
  let member: ClusterMember | undefined
  t.after(() => member?.stop())
  const user = (name: string, permissions: object) =>
    `{ user: ${name}, password: p, permissions: ${JSON.stringify(permissions)} }`
  const users = [
    user('member', permissionsOf('member')),
    user('operator', permissionsOf('client')),
    user('shop', permissionsOf('client', { types: ['box'] })),
  ]
  const { url: servers } = await serverFor(t, { config: `authorization { users: [${users}] }` })
  const as = (name: string) => ({ servers, user: name, password: 'p' })
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  member = await joinMember({ actors: [box], path, cluster: { ...as('member'), shards: 2 }, logger })
  await owningAll(member)
  for (const key of 'abcdefgh') await handleOf(member, box, key).send({ type: 'PUT', value: 'ann' })

  await using shop = await connect({ actors: [box], ...as('shop'), logger })
  const refusal = await shop.mentions(['ann']).then(
    () => assert.fail('the search has succeeded'),
    (error: PerdureError) => error,
  )
  assert.match(refusal.message, /may not publish to 'perdure\.o\.\d\.mentions'/)
  assert.equal(refusal.details, undefined)

  await using operator = await connect({ actors: [box], ...as('operator'), logger })
  assert.equal((await operator.mentions(['ann'])).actors.length, 8)
  t.mock.method(member.shard(1)!.service!, 'scan', () => Promise.reject(new Error('the disk is gone')))
  const { code, details } = await operator.mentions(['ann']).then(
    () => assert.fail('the search has succeeded'),
    (error: PerdureError) => error,
  )
  assert.equal(code, 'Unavailable')
  assert.match(String(details!.unread), /^shard 1, all or a part: /)
  const { length } = (details as unknown as Mentions).actors
  assert.ok(length > 0 && length < 8)

  await member.stop()
  await assert.rejects(operator.mentions(['ann']), { code: 'Unavailable', message: /shard 0, .*shard 1, / })
})
