/** Random queries, pages and groups on four shards, against a plain filter. `QUERY_SEED` chooses another seed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { claim } from '#test/support/claims.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { RandomQueries } from '#test/support/random-queries.ts'

test('lists, pages and groups are those of a plain filter, while actors change and shards move', async t => {
  const deploy = await deployments(t, { leaveMsMax: 100 })
  let member = await deploy('first', [claim])
  await owningAll(member)
  const queries = new RandomQueries(member, Number(process.env.QUERY_SEED ?? 2))
  async function replaceMember(): Promise<string[]> {
    const next = await deploy('second', [claim])
    await member.stop()
    await owningAll(next)
    queries.client = member = next
    return []
  }
  await queries.change(300, 200)
  for (let round = 0; round < 30; round++) await queries.check(round === 10 ? replaceMember : undefined)

  await assert.rejects(
    member.api.count({ type: 'claim', state: ['paid', 'reveiw'] }),
    /did you mean 'review'/,
  )
})
