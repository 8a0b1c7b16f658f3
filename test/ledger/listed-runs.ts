/** A deploy breaks a run that gets no further command. The run must be listed, through a crash, and a rollback must resume it. */
import type { Row } from './rows.ts'

export function listedRunRow(crash: Row['run']): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, findings } = scene
    if (Object.keys(host.code.changes).length > 0) return undefined
    const key = scene.newId('idle')
    const program = [{ kind: 'wait', name: `${key}.1`, body: [] }] as const
    const handle = () => scene.handle({ type: 'order', key, program })
    const deploy = (changes: typeof host.code.changes) =>
      scene.withoutConsumers(() => host.deploy({ ...host.code, changes }))
    const isListed = async () => {
      await host.settle()
      const { actors } = await scene.http<{ actors: { id: string }[] }>('/actors?quarantined=true')
      return actors.some(({ id }) => id === `order/${key}`)
    }
    await host.awaited(handle().start({ program }))
    await deploy({ [`${key}.1`]: 'first' })
    const trouble = await crash(scene, draw)
    if (!(await isListed())) findings.push(`promise 4: order/${key} cannot continue, and is not listed`)
    await deploy({})
    if (await isListed()) findings.push(`promise 4: the rollback has not resumed order/${key}`)
    await host.awaited(handle().terminate('its row is over'))
    return `a deploy breaks the idle order/${key}, ${trouble}, and it is listed until the rollback`
  }
  // On the other hosts a deploy is a takeover, which would be refused.
  return { weight: 1, hosts: ['virtual'], run }
}
