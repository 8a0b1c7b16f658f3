/**
 * A busy machine defers notes. Whatever follows, each that was acknowledged is booked once and in order, can be found,
 * or is erased. An early event that is not listed waits behind them, and becomes a dead letter when the machine is busy
 * again. A client cannot send the internal event that ends its wait.
 */
import { until } from '#test/support/until.ts'
import { backUp, deadLettersOf, restore } from './operator.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

const FATES = ['opened', 'quarantined', 'reset', 'terminated', 'erased'] as const

export function earlyEventsRow(crash: (scene: Scene) => Promise<unknown>): Row {
  const run: Row['run'] = async (scene, { pick }) => {
    const { host, findings } = scene
    const fate = pick(host.kind === 'directory' ? ([...FATES, 'restored'] as const) : FATES)!
    const key = scene.newId('tab')
    const handle = () => host.client.actor(host.definitions.tab, key)
    const request = <Result>(make: () => Promise<Result>) => host.awaited(host.retried(make))
    const send = (name: string) => request(() => handle().send({ type: 'NOTE', name }, { id: name }))
    const expect = (promise: number, what: string, found: unknown, expected: unknown): void => {
      if (String(found) !== String(expected))
        findings.push(`promise ${promise}: ${what} of tab/${key} are ${found} instead of ${expected}`)
    }

    await host.awaited(scene.outside.repair(host.client))
    await request(() => handle().start(undefined))
    const names = ['a', 'b', 'c'].slice(0, host.setup.limits.heldCommandsMax)
    for (const name of names) await send(name)
    const waivers = host.setup.limits.heldCommandsMax! <= names.length + 1 ? [] : ['waive']
    for (const id of waivers) await request(() => handle().send({ type: 'WAIVE' }, { id }))
    await crash(scene)
    await send('a')
    const refusal = await request(() => handle().send({ type: 'OPENED' } as never)).catch(({ code }) => code)
    expect(1, 'the answers to an internal event', refusal, 'InvalidEvent')
    if (fate === 'restored') {
      await backUp(scene)
      await restore(scene, scene.backup!)
    }
    if (fate === 'quarantined') {
      await request(() => handle().quarantine('a test'))
      await request(() => handle().release())
    }
    if (fate === 'reset') await request(() => handle().reset({ toSeq: 1, reason: 'a test' }))
    if (fate === 'terminated') await request(() => handle().terminate('a test'))
    else if (fate === 'erased') {
      await until(() => host.awaited(handle().erase()))
      expect(6, 'the remains', await handle().getSnapshot(), undefined)
    } else {
      await request(() => handle().cancel('after the notes', { id: 'close' }))
      await request(() => handle().send({ type: 'OPEN' }, { id: 'open' }))
      expect(1, 'the notes', Object(await request(() => handle().waitFor('done'))).context.booked, names)
    }
    const letters = (await deadLettersOf(scene)).filter(({ address }) => address === `tab/${key}`)
    const dead = letters.map(({ command }) => (command as { commandId: string }).commandId).sort()
    expect(
      fate === 'erased' ? 6 : 1,
      'the dead letters',
      dead,
      fate === 'erased' ? [] : [...(fate === 'terminated' ? names : []), ...waivers],
    )
    return `tab/${key} defers ${names}, and is ${fate}`
  }
  return { weight: 1, run }
}
