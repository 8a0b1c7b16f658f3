/** An operator's tasks in the view Problems. */
import type { TestContext } from 'node:test'
import type { World } from '../../support/console/world.js'

export async function problemTasks(t: TestContext, world: World): Promise<void> {
  await t.test('the first view shows what is retrying', async t => {
    const tab = await world.open(t)
    await tab.shows('order/o-9')
    await tab.check('problems')
  })
}
