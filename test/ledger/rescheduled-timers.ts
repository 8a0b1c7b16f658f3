/** A deploy and an upgrade move the timer of a waiting renewal. Through a crash, it is paid under one key. */
import type { Row } from './rows.ts'

/** @param type `renewal` is a machine, and `lease` a workflow */
export function rescheduledTimerRow(
  type: 'renewal' | 'lease',
  deployNewVersion: Row['run'],
  crash: Row['run'],
): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, outside, findings } = scene
    if (host.code.version !== 1) return undefined
    const key = scene.newId(type)
    const handle = () => host.client.actor(host.definitions[type], key)
    const request = <Result>(make: () => Promise<Result>) => host.awaited(host.retried(make))
    await host.awaited(outside.repair(host.client))
    await request(() => handle().start(key, { id: key }))
    const deployed = await deployNewVersion(scene, draw)
    if (host.definitions[type].version === '1') {
      await request(() => handle().terminate('its deploy was refused'))
      return deployed
    }
    await request(() => handle().upgrade({ id: `${key}-upgrade` }))
    const trouble = await crash(scene, draw)
    // The repeated request must not set the timer once more.
    await request(() => handle().upgrade({ id: `${key}-upgrade` }))
    await request(() => handle().waitFor('done'))
    const keys = new Set(outside.calls.filter(({ step }) => step === key).map(call => call.key)).size
    if (keys !== 1) findings.push(`promise 2: ${key} has made its call under ${keys} keys`)
    return `${deployed}; ${type}/${key} is rescheduled, ${trouble}, and it makes ${keys} call`
  }
  return { weight: 2, hosts: ['directory', 'cluster'], run }
}
