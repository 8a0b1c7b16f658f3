/** A `fill` suspends its run. The operator gives it up, so it must compensate like any failed run. */
import type { Scene } from './scene.ts'

/** @param note gets what the operator has dealt with */
export async function dropFullRuns(scene: Scene, note: (what: string) => void): Promise<void> {
  const { problems } = await scene.http<{ problems: { id: string; kind: string }[] }>('/problems')
  for (const problem of problems) {
    if (problem.kind !== 'suspended' || !JSON.stringify(problem).includes('RecordFull')) continue
    const route = `/problems/${encodeURIComponent(problem.id)}/members`
    for (const member of (await scene.http<{ members: { address: string }[] }>(route)).members) {
      const [type, key, ...child] = member.address.split('/')
      const query = new URLSearchParams({ drop: 'true', ...(child.length > 0 && { child: child.join('/') }) })
      note(JSON.stringify(member))
      await scene.host.awaited(scene.http(`/actors/${type}/${key}/release?${query}`, {}))
    }
  }
}
