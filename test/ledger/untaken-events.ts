/** An event that its receiver does not take, and a custom action that throws, stay listed until a person has acted. */
import { deadLettersOf } from './operator.ts'
import type { Row } from './rows.ts'

export function untakenEventRow(crash: Row['run']): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, findings } = scene
    const [giver, key] = [scene.newId('coupon'), scene.newId('coupon')]
    const handle = (of: string) => host.client.actor(host.definitions.coupon, of)
    const request = <Result>(make: () => Promise<Result>) => host.awaited(host.retried(make))
    const send = (to: string, event: { type: string; to?: string }) =>
      request(() => handle(to).send(event, { id: event.type, start: undefined }))
    const letters = async () =>
      (await deadLettersOf(scene)).filter(({ address }) => address === `coupon/${key}`)
    const retryAll = async () => {
      for (const { id } of await letters())
        await host.awaited(host.client.deadLetters.retry(id).catch(() => {}))
    }
    const expectListed = async (when: string, expected: string) => {
      const listed = (await letters()).map(({ error }) => error.name).join()
      if (listed !== expected)
        findings.push(`promise 5: ${when}, coupon/${key} has the dead letters '${listed}'`)
    }

    await request(() => handle(key).start(undefined))
    await send(giver, { type: 'PASS_ON', to: key })
    await host.settle()
    await send(key, { type: 'ISSUE' })
    await host.pass(5_000)
    const trouble = await crash(scene, draw)
    await retryAll()
    await expectListed('while its guard turns the event down', 'UnexpectedEvent,ActionFailed')
    await send(key, { type: 'UNLOCK' })
    await retryAll()
    await expectListed('once it takes the event', 'ActionFailed')
    const { redeemed } = Object(await request(() => handle(key).getSnapshot())).context
    if (redeemed !== 1) findings.push(`promise 1: coupon/${key} was redeemed ${redeemed} times`)
    for (const erased of [giver, key]) await request(() => handle(erased).erase())
    return `a coupon is redeemed too early and its mail fails, ${trouble}, and an operator retries its letters`
  }
  // The row is never drawn: its test adds it to its plans.
  return { weight: 0, hosts: ['virtual'], run }
}
