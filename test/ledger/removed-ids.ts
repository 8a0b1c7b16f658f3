/** A webhook is repeated after its actor was erased, and after a crash. It starts no second actor, and cancels none. */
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
    // A renewal is a machine without a `cancelEvent`.
    const cancel = () => request(() => handle().cancel('by a webhook', { id: `${key}-cancellation` }))
    await deliver()
    if (type === 'lease') await cancel()
    await request(() => handle().erase())
    const trouble = await crash(scene, draw)
    const repeat = async (what: string, send: () => Promise<unknown>) => {
      const outcome = await send().then(
        () => 'a receipt',
        (error: { code: string }) => error.code,
      )
      if (outcome !== 'AlreadyExists')
        findings.push(`promise 1: the repeated ${what} of ${key} got ${outcome}`)
      return outcome
    }
    const line = `${type}/${key} is erased, ${trouble}, and its repeated start gets ${await repeat('start', deliver)}`
    if (type !== 'lease') return line
    return `${line}, and its repeated cancellation ${await repeat('cancellation', cancel)}`
  }
  return { weight: 0.3, run }
}
