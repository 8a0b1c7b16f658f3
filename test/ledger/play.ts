/** Plays a plan. Then it repairs what the plan broke, lets everything finish, and asks the judge. */

import type pg from 'pg'
import { stopwatch, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { ACCOUNT } from './actors/parts.ts'
import { emptyDatabase } from './database.ts'
import { dropFullRuns } from './full-records.ts'
import { ClusterHost, DirectoryHost, VirtualHost } from './hosts.ts'
import { deadLettersOf, outcomeOf, retryAll } from './operator.ts'
import { clientContext, Outside } from './outside.ts'
import type { Move, Plan } from './plan.ts'
import { judge, noteEndsByBugs, noteRemains } from './promises.ts'
import { ROWS } from './rows.ts'
import { settleSagaCalls } from './saga-trouble.ts'
import { type Actor, Scene } from './scene.ts'
import { drainStream, type Stream } from './stream.ts'

export interface PlayOptions {
  /** How long a run on the real clock may go without finishing. */
  readonly timeoutMs?: number
  /** A database for an outbox. */
  readonly pool?: pg.Pool
  readonly stream?: Stream
}

export interface Result {
  /** What happened, one line for each move that applied. */
  readonly lines: readonly string[]
  readonly findings: readonly string[]
}

const HOSTS = { virtual: VirtualHost, directory: DirectoryHost, cluster: ClusterHost }
/** Rounds of ten minutes after which nothing more will happen in virtual time. */
const ROUNDS_MAX = 12

export async function play(plan: Plan, options: PlayOptions = {}): Promise<Result> {
  const outside = new Outside()
  const host = new HOSTS[plan.host](plan, outside)
  const scene = new Scene(host, outside, plan)
  const lines: string[] = []
  try {
    host.database = options.pool && (await emptyDatabase(options.pool))
    host.stream = options.stream
    await host.start()
    await scene.startConsumers()
    for (const move of plan.moves) {
      const line = await clientContext.run(move.row, playMove, scene, move)
      if (line !== undefined) lines.push(line)
    }
    return { lines, findings: await finish(scene, plan, lines, options) }
  } catch (error) {
    return { lines, findings: [`an error: ${(error as Error).stack}`] }
  } finally {
    outside.respond()
    await host.stop()
  }
}

async function playMove(scene: Scene, { row, key, step, choice, turns }: Move): Promise<string | undefined> {
  const actor = scene.actors.find(one => one.key === key)
  if (actor === undefined || scene.erased.has(actor)) return undefined
  const line = await ROWS[row].run(scene, { actor, step, pick: items => items[choice % items.length] })
  if (line === undefined) return undefined
  if (turns === undefined) await scene.host.settle()
  else for (let turn = 0; turn < turns; turn++) await scene.host.pause()
  return turns === undefined ? line : `${line} (the next follows after ${turns} turns)`
}

async function finish(
  scene: Scene,
  plan: Plan,
  lines: string[],
  options: PlayOptions,
): Promise<readonly string[]> {
  const { host } = scene
  await noteRemains(scene)
  await noteEndsByBugs(scene)
  await repair(scene, plan)
  await drainStream(scene)
  const elapsed = stopwatch()
  const tried = new Set<string>()
  for (let round = 1; ; round++) {
    const hasActed = await attend(scene, tried, lines)
    await host.pass(600_000)
    const { broken, open } = await judge(scene)
    if (broken.length > 0) return broken
    if (open.length === 0 && !hasActed)
      return scene.hasRunChanges || !plan.verifies
        ? []
        : (await host.verify()).map(one => `promise 3: the code is unchanged, but verify names ${one}`)
    if (host.kind === 'virtual' ? round >= ROUNDS_MAX : elapsed() > (options.timeoutMs ?? TIMEOUT_MS))
      return open.length > 0 ? open : ['promise 4: actors fail again and again, although nothing is broken']
  }
}

async function repair(scene: Scene, { hasOneSlot }: Plan): Promise<void> {
  const { host, outside } = scene
  if (
    Object.keys(host.code.changes).length > 0 &&
    !(await scene.withoutConsumers(() => host.deploy({ ...host.code, changes: {} })))
  )
    scene.findings.push(
      'promise 4: the rollback is refused, so the runs that the change has stopped cannot end',
    )
  // The deploy alone must resume the suspended actors.
  const { actors } = await scene.http<{ actors: { id: string }[] }>('/actors?quarantined=true')
  for (const actor of scene.actors)
    if (scene.quarantined.has(actor) && actors.some(({ id }) => id.endsWith(`/${actor.key}`)))
      await host.awaited(host.retried(() => scene.handle(actor).release()))
  await host.awaited(outside.repair(host.client))
  if (!hasOneSlot) return
  const last: Actor = { type: 'order', key: 'last', program: [{ kind: 'pay', name: 'last.1', body: [] }] }
  await host.awaited(scene.handle(last).start({ program: last.program }))
}

/** Does once what an operator would do about each failure, and closes the actors that wait. Resolves with whether it did anything. */
async function attend(scene: Scene, tried: Set<string>, lines: string[]): Promise<boolean> {
  const { client } = scene.host
  const triedBefore = tried.size
  const isNew = (what: string) => !tried.has(what) && Boolean(tried.add(what))
  await dropFullRuns(scene, isNew)
  for (const settled of await settleSagaCalls(scene, 'sameKey')) isNew(settled)
  // A command that its record had no room for leaves a suspended actor to the operator.
  if (scene.host.setup.limits.heldCommandsMax !== undefined) await retryAll(scene, 'suspended')
  for (const { id } of await deadLettersOf(scene))
    if (isNew(id))
      await outcomeOf(
        scene,
        scene.host.retried(() => client.deadLetters.retry(id)),
      )
  let hasFailed = false
  for (const actor of scene.actors.filter(({ key }) => key !== ACCOUNT)) {
    const state = await scene.stateOf(actor)
    if (state?.status === 'error' && isNew(`${actor.key} ${state.seq}`)) hasFailed = true
    if (state?.status === 'active') await outcomeOf(scene, scene.handle(actor).send({ type: 'CLOSE' }))
  }
  if (hasFailed) {
    const { applied, failed } = await retryAll(scene, 'failed')
    lines.push(
      `all is repaired, and an operator retries all that is 'failed': ${applied} applied, ${failed} left`,
    )
  }
  return tried.size > triedBefore
}
