/** A webhook is repeated after its actor was erased, and after a crash. It starts no second actor. */
import type { Row } from './rows.ts'

export function repeatAfterErasureRow(crash: Row['run']): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, findings } = scene
    // A renewal reserves its key, so its repeat needs no id.
    const type = draw.pick(['lease', 'renewal'] as const)!
    const key = scene.newId(type)
    const handle = () => host.client.actor(host.definitions[type], key)
    const request = <Result>(make: () => Promise<Result>) => host.awaited(host.retried(make))
    const deliver = () => request(() => handle().start(key, type === 'lease' ? { id: `${key}-webhook` } : {}))
    await deliver()
    await request(() => handle().erase())
    const trouble = await crash(scene, draw)
    const outcome = await deliver().then(
      () => 'a receipt',
      (error: { code: string }) => error.code,
    )
    if (outcome !== 'AlreadyExists') findings.push(`promise 1: the repeated start of ${key} got ${outcome}`)
    return `${type}/${key} is erased, ${trouble}, and its repeated start gets ${outcome}`
  }
  return { weight: 0.3, run }
}
