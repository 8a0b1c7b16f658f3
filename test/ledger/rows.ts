/**
 * Everything that can happen to the actors, one row each. A new feature is a new row.
 *
 * Left out, because Perdure does not keep its promises there yet:
 * - a restore under running clients of a cluster.
 */

import { copyFileSync } from 'node:fs'
import { ACCOUNT, type Code } from './actors/parts.ts'
import { isPartOf, type Kind, type Node, nodesOf } from './actors/programs.ts'
import { addedAttributesRow } from './added-attributes.ts'
import { answerRow } from './answers.ts'
import { auctionRow } from './auctions.ts'
import { awaitedStateRow } from './awaited-states.ts'
import { busyActorRow } from './busy-actors.ts'
import { callsInDoubtRow } from './calls-in-doubt.ts'
import { catchUp, cutSourceOff } from './catching-up.ts'
import { fillBasket } from './changes-in-place.ts'
import { flood, make, newRequest, publish, transact } from './clients.ts'
import { correctionRows } from './corrections.ts'
import { DROPPING, dropDebts } from './debts.ts'
import { earlyEventsRow } from './early-events.ts'
import { editedFieldsRow } from './edited-fields.ts'
import { equalPaymentsRow } from './equal-payments.ts'
import { failedEventRow } from './failed-events.ts'
import { groupResetRow } from './group-resets.ts'
import { growthRows } from './growth.ts'
import { holdSeat } from './held-seats.ts'
import type { ClusterHost, DirectoryHost, HostKind } from './hosts.ts'
import { inviteTwice } from './invitations.ts'
import { keptRecordRow } from './kept-records.ts'
import { dropSelectedSlot } from './kept-values.ts'
import { sendLate } from './late-events.ts'
import { listedRunRow } from './listed-runs.ts'
import { localConsumersRow } from './local-consumers.ts'
import { messageRows } from './messages.ts'
import { moveRow } from './moves.ts'
import { moveIn } from './moving-in.ts'
import { onceToolRow } from './once-tools.ts'
import * as operator from './operator.ts'
import { orderlyStopRow } from './orderly-stops.ts'
import type { Fault } from './outside.ts'
import { pagedListRow } from './paged-lists.ts'
import { keepsPast } from './past-states.ts'
import { prunedAcrossEditRow } from './pruned-histories.ts'
import { overflow, QUEUE_FATES } from './queued-events.ts'
import { chargeCard } from './redaction.ts'
import { repeatAfterErasureRow } from './removed-ids.ts'
import { renamedClaimRow } from './renamed-claims.ts'
import { repeatedAskRow } from './repeated-asks.ts'
import { repeatedToolCallRow } from './repeated-tool-calls.ts'
import { rescheduledTimerRow } from './rescheduled-timers.ts'
import { sagaRows } from './saga-trouble.ts'
import { type Actor, idOf, type Request, type Scene } from './scene.ts'
import { eraseBySearch } from './searched-erasure.ts'
import { playPayroll } from './settlements.ts'
import { staffedChatRow } from './staffed-chats.ts'
import { staleDecisionRow } from './stale-decisions.ts'
import { stoppedTripRow } from './stopped-trips.ts'
import { beginWork, gainTimer } from './unbegun-work.ts'
import { untakenEventRow } from './untaken-events.ts'
import { upload } from './uploads.ts'

/** What is drawn for a row, which uses the parts that it needs. */
export interface Draw {
  readonly actor: Actor
  /** A business step of that actor, or its key for all of them. */
  readonly step: string
  /** Chooses among whatever there is when the row runs. */
  pick<Item>(items: readonly Item[]): Item | undefined
}

export interface Row {
  readonly weight: number
  /** Default: all. */
  readonly hosts?: readonly HostKind[]
  /** Resolves with a line that says what happened, or with nothing if the row does not apply now. */
  run(scene: Scene, draw: Draw): Promise<string | undefined>
}

const HOUR_MS = 3_600_000
/** Ids are remembered for 7 days, and the end of a run needs some time too. */
const PASSED_MS_MAX = 6 * 24 * HOUR_MS
const REAL = ['directory', 'cluster'] as const

function client(
  weight: number,
  verb: Request['verb'],
  types?: readonly Actor['type'][],
  prefix?: string,
): Row {
  const run: Row['run'] = async (scene, { actor }) => {
    if (types?.includes(actor.type) === false) return undefined
    const request = newRequest(scene, actor, verb, prefix)
    return `a client ${verb}s ${idOf(actor)} with ${request.name}: ${await make(scene, request)}`
  }
  return { weight, run }
}

async function repeat(scene: Scene, requests: readonly Request[]): Promise<string | undefined> {
  const lines = []
  for (const request of requests) lines.push(`${request.name}: ${await make(scene, request)}`)
  return lines.length > 0 ? `a client repeats ${lines.join(', ')}` : undefined
}

const repeatable = ({ requests, erased }: Scene) =>
  requests.filter(({ verb, actor }) => verb !== 'batch' && !erased.has(actor))

const sends = client(0, 'send').run

const repeatsToActor: Row['run'] = (scene, { actor }) =>
  repeat(
    scene,
    repeatable(scene).filter(request => request.actor === actor),
  )

const floods: Row['run'] = async (scene, { actor }) => {
  await flood(scene, actor)
  return `clients flood ${idOf(actor)}`
}

/** One client makes several requests, and waits for none. A schema takes its time with the first. */
const sendsSeveral: Row['run'] = async (scene, { actor, pick }) => {
  const verb = actor.type === 'order' || actor.type === 'wallet' ? pick(['call', 'send'] as const)! : 'ask'
  const requests = ([verb, verb, 'send'] as const).map(one => newRequest(scene, actor, one))
  for (const [index, request] of requests.entries())
    await make(scene, Object.assign(request, { isSlow: index === 0, follows: requests[index - 1] }), true)
  return `a client sends ${idOf(actor)} ${requests.map(({ verb, name }) => `the ${verb} ${name}`).join(', ')} without waiting`
}

function timePasses(choices: readonly number[]): Row['run'] {
  return async (scene, { pick }) => {
    const hours = pick(choices)!
    if (scene.passedMs + hours * HOUR_MS > PASSED_MS_MAX) return undefined
    scene.passedMs += hours * HOUR_MS
    await scene.withoutConsumers(() => scene.host.pass(hours * HOUR_MS))
    return `${hours} h pass`
  }
}

/** For things that matter in one order, which chance would rarely bring. */
function inTurn(...runs: readonly Row['run'][]): Row['run'] {
  return async (scene, draw) => {
    const lines = []
    for (const run of runs) {
      lines.push(await run(scene, draw))
      await scene.host.settle()
    }
    return lines.filter(line => line !== undefined).join('; ')
  }
}

const backsUp: Row['run'] = async scene => `an operator makes a backup: ${await operator.backUp(scene)}`

const restores: Row['run'] = async scene =>
  scene.backup !== undefined
    ? `an operator restores the backup: ${await operator.restore(scene, scene.backup)}`
    : undefined

/** A file without a manifest or a high-water mark, as Litestream restores one. */
const restoresBare: Row['run'] = async scene => {
  if (scene.backup === undefined) return undefined
  const path = scene.host.newPath()
  copyFileSync(`${scene.backup.path}/journal.db`, path)
  return `an operator restores its bare journal: ${await operator.restore(scene, { ...scene.backup, path })}`
}

const compactsInHook: Row['run'] = async (scene, draw) => {
  const lines: unknown[] = []
  await (scene.host as DirectoryHost).compact(async () => void lines.push(await sends(scene, draw)))
  return `an operator compacts, and in its hook ${lines.join('; ')}`
}

const erases = operation(0, 'erases', operator.erase).run

const cancels = operation(0, 'cancels', (scene, actor) =>
  operator.outcomeOf(scene, scene.handle(actor).cancel('by the plan')),
).run

const cancelsInShield: Row['run'] = async (scene, draw) => {
  const rents = nodesOf(draw.actor.program).filter(({ kind }) => kind === 'rent')
  if (rents.length === 0) return undefined
  for (const { name } of rents) scene.outside.inject(`${name}.take`, 'late')
  return `the stock responds late; ${await inTurn(sends, sends, cancels)(scene, draw)}`
}

const mailIsDown: Row['run'] = async ({ outside, groups }) => {
  outside.isMailDown = true
  return groups.length > 0 ? 'the mail server is down' : undefined
}

function gateway(weight: number, fault: Fault, text: string, hosts?: Row['hosts']): Row {
  const run: Row['run'] = async ({ outside }, { step }) => {
    outside.inject(step, fault)
    return `for ${step} the gateway ${text}`
  }
  return { weight, run, ...(hosts && { hosts }) }
}

function forActor(run: Row['run']): Row['run'] {
  return (scene, draw) => run(scene, { ...draw, step: draw.actor.key })
}

/** An operation on an actor other than the account, which others rely on. */
function operation(weight: number, verb: string, act: (scene: Scene, actor: Actor) => Promise<string>): Row {
  const run: Row['run'] = async (scene, { actor }) =>
    actor.key === ACCOUNT ? undefined : `an operator ${verb} ${idOf(actor)}: ${await act(scene, actor)}`
  return { weight, run }
}

function retryAll(weight: number, kind: Parameters<typeof operator.retryAll>[1], hasRepaired = false): Row {
  const run: Row['run'] = async scene => {
    if (hasRepaired) await scene.host.awaited(scene.outside.repair(scene.host.client))
    const { applied, failed } = await operator.retryAll(scene, kind)
    if (applied + failed === 0 && !hasRepaired) return undefined
    const retries = `an operator retries all that is '${kind}': ${applied} applied, ${failed} left`
    return hasRepaired ? `the outside world recovers, and ${retries}` : retries
  }
  return { weight, run }
}

async function deploy(scene: Scene, what: string, code: Partial<Code>): Promise<string> {
  const isAccepted = await scene.withoutConsumers(() => scene.host.deploy({ ...scene.host.code, ...code }))
  if (scene.host.code.version > scene.version) scene.version = scene.host.code.version
  scene.hasRunChanges ||= Object.keys(scene.host.code.changes).length > 0
  return `a deploy of ${what}: ${isAccepted ? 'accepted' : 'refused'}`
}

/** Only code that a run has passed is changed, so that a rollback fits every run. */
function changed(weight: number, change: Code['changes'][string]): Row {
  const run: Row['run'] = async (scene, { pick }) => {
    const payouts = scene.actors
      .flatMap(({ program }) => nodesOf(program))
      .filter(({ kind }) => kind === 'payout')
    // A run whose call has failed could be retried on the changed code, and would then no longer fit the old code.
    const done = scene.outside.calls.filter(({ isDone }) => isDone)
    const node = pick(payouts.filter(({ name }) => done.some(({ step }) => isPartOf(step, name))))
    if (node === undefined || scene.reruns.length > 0) return undefined
    return deploy(scene, `a changed ${change} in ${node.name}`, { changes: { [node.name]: change } })
  }
  return { weight, run }
}

/** The gateway responds only when the new owner serves. No call that has waited for that may be made again. */
const takesOverWithGrace: Row['run'] = async scene => {
  const { outside } = scene
  const host = scene.host as DirectoryHost
  const key = scene.newId('slow')
  const program = [{ kind: 'pay', name: `${key}.1`, body: [] }] as const
  outside.inject(key, 'late')
  await host.awaited(scene.handle({ type: 'order', key, program }).start({ program }))
  await host.settle()
  const waiting = [...outside.waiting].map(({ step }) => step)
  const before = outside.calls.length
  const respond = () => host.settle().then(() => outside.respond())
  if (!(await scene.withoutConsumers(() => host.deploy(host.code, respond)))) return undefined
  await host.settle()
  for (const { step } of outside.calls.slice(before))
    if (waiting.includes(step)) scene.findings.push(`promise 2: the takeover has repeated ${step}`)
  return `a takeover, while ${waiting.length} attempts finish in the old process`
}

const isChanged = ({ host }: Scene) => Object.keys(host.code.changes).length > 0

/** No step of an active order replays, so a deploy that tries its code is refused. */
const breaksOrder: Row['run'] = async (scene, { actor }) => {
  const [first] = actor.program
  if (actor.type !== 'order' || first === undefined || isChanged(scene)) return undefined
  if ((await scene.stateOf(actor))?.status !== 'active') return undefined
  return deploy(scene, `a new first step in ${idOf(actor)}`, { changes: { [first.name]: 'first' } })
}

/** The code takes the same steps as before unless one fails, so any run may meet it. */
const yieldsTwice: Row['run'] = async (scene, { actor, pick }) => {
  const node = pick(nodesOf(actor.program).filter(({ kind }) => kind === 'payout'))
  if (node === undefined || isChanged(scene)) return undefined
  scene.outside.inject(node.name, 'down')
  const what = `a step that is yielded twice in ${node.name}, for which the gateway is down`
  return deploy(scene, what, { changes: { [node.name]: 'twice' } })
}

/** A `finally` block would see the error and commit steps, which the fixed code does not replay. So the bug is outside of `try` blocks. */
const deploysBug: Row['run'] = async (scene, { actor, pick }) => {
  const name = actor.type === 'wallet' ? actor.key : pick(nodesOf(actor.program, ['hold', 'rent']))?.name
  if (name === undefined || isChanged(scene)) return undefined
  return deploy(scene, `a bug after ${name}`, { changes: { [name]: 'bug' } })
}

/**
 * An order that a restore has lost is started again, under its id if it had one. Its calls, and those of its child,
 * must have their old keys.
 */
const startsAgainAfterRestore: Row['run'] = async (scene, draw) => {
  const { host, outside } = scene
  const key = scene.newId('lost')
  const node = (kind: Kind, body: Node[] = []): Node => ({ kind, name: scene.newId(`${key}.`), body })
  const program = [node('step'), node('charge'), node('child', [node('step'), node('pay')]), node('each')]
  const id = draw.pick([key, undefined])
  const starts: Row['run'] = async () => {
    await host.awaited(outside.repair(host.client))
    await host.awaited(scene.handle({ type: 'order', key, program }).start({ program }, { id }))
    return `the outside world recovers, and a client starts order/${key} ${id ? 'with' : 'without'} an id`
  }
  scene.startedAgain.push(key)
  // The event in between gives the start another position.
  return inTurn(backsUp, starts, restores, sends, starts)(scene, draw)
}

const clients = {
  start: client(2, 'start', ['order', 'shipment', 'wallet']),
  send: client(12, 'send'),
  ask: client(4, 'ask'),
  // These two need a server, so they are never drawn: test/integration/outbox adds them to its plans.
  transaction: {
    weight: 0,
    hosts: [],
    run: (scene, { actor, pick }) =>
      transact(scene, actor, pick([true, true, false]) ? 'COMMIT' : 'ROLLBACK'),
  },
  secondStore: { weight: 0, hosts: [], run: ({ host }) => host.startSecondStore() },
  // Likewise, for test/integration/source.
  source: { weight: 0, hosts: [], run: (scene, { actor }) => publish(scene, actor) },
  webAsk: {
    weight: 3,
    // It pauses in real time.
    hosts: REAL,
    async run(scene, { actor }) {
      const request = Object.assign(newRequest(scene, actor, 'ask'), { isFromWeb: true })
      return `a browser asks ${idOf(actor)} with ${request.name}, and loses a response: ${await make(scene, request)}`
    },
  },
  call: client(7, 'call', ['order', 'wallet']),
  rejectedCall: client(2, 'call', ['order', 'wallet'], 'r'),
  repeat: {
    weight: 6,
    run: (scene, { pick }) => repeat(scene, [pick(repeatable(scene)) ?? []].flat()),
  },
  repeatAll: { weight: 1, run: scene => repeat(scene, repeatable(scene)) },
  loseResponse: {
    weight: 3,
    async run(scene, { actor, pick }) {
      const request = newRequest(scene, actor, pick(['send', 'ask'] as const)!)
      await make(scene, request, true)
      return `a client ${request.verb}s ${idOf(actor)} with ${request.name}, and does not wait`
    },
  },
  sendSeveral: { weight: 2, run: sendsSeveral },
  flood: { weight: 0.3, run: floods },
  repeatAfterFlood: { weight: 0.7, run: inTurn(sends, floods, repeatsToActor) },
  repeatDaysLater: {
    weight: 1,
    hosts: ['virtual'],
    run: inTurn(sends, timePasses([30, 70]), sends, repeatsToActor),
  },
} satisfies Record<string, Row>

const outsideWorld = {
  down: gateway(6, 'down', 'is down'),
  flaky: gateway(1, 'flaky', 'fails once'),
  lost: gateway(2, 'lost', 'acts, and its response is lost'),
  late: gateway(3, 'late', 'acts, and responds late'),
  callback: gateway(1.5, 'callback', 'acts, and calls back late', ['virtual', 'cluster']),
  mailDown: { weight: 1, run: mailIsDown },
  recover: {
    weight: 2,
    async run({ outside, host }) {
      await host.awaited(outside.repair(host.client))
      return 'the outside world recovers'
    },
  },
} satisfies Record<string, Row>

const operators = {
  retryFailed: retryAll(2, 'failed'),
  recoverAndRetry: retryAll(3, 'failed', true),
  retryWithMailbox: {
    weight: 1,
    run: inTurn(
      forActor(outsideWorld.down.run),
      sendsSeveral,
      retryAll(0, 'failed', true).run,
      repeatsToActor,
    ),
  },
  why: {
    weight: 0.5,
    async run(scene, { actor }) {
      const addresses = [`${actor.type}/${actor.key}`]
      const reply = scene.http<{ actors: { kind: string }[] }>('/actors/why', { addresses })
      const [why] = (await scene.host.awaited(reply)).actors
      return why && `an operator asks why ${addresses[0]} waits: ${why.kind}`
    },
  },
  retrySelected: operation(1, 'retries twice', operator.retrySelected),
  retry: operation(2, 'retries', operator.retry),
  retrySuspended: retryAll(2, 'suspended'),
  retryWaiting: retryAll(0.5, 'retrying'),
  retryDeadLetters: retryAll(1, 'deadLetter'),
  reset: {
    weight: 2.5,
    async run(scene, { actor, pick }) {
      const state = await scene.stateOf(actor)
      if (state === undefined || actor.key === ACCOUNT || isChanged(scene)) return undefined
      const toSeq = pick(Array.from({ length: state.seq }, (_, index) => index + 1))!
      return `an operator resets ${idOf(actor)} to entry ${toSeq}: ${await operator.reset(scene, actor, toSeq)}`
    },
  },
  cancel: { weight: 2, run: cancels },
  cancelInShield: { weight: 6, run: cancelsInShield },
  terminate: operation(0.7, 'terminates', operator.terminate),
  erase: { weight: 0.3, run: erases },
  eraseAndBackUp: { weight: 0.1, run: inTurn(erases, backsUp) },
  eraseWithUnreadEvent: { weight: 0.4, run: inTurn(mailIsDown, sends, erases) },
  quarantine: {
    weight: 1.5,
    run: async (scene, { actor }) =>
      `an operator quarantines ${idOf(actor)}: ${await operator.quarantine(scene, actor)}`,
  },
  release: {
    weight: 1.5,
    run: async (scene, { actor }) =>
      `an operator releases ${idOf(actor)}: ${await operator.outcomeOf(scene, scene.handle(actor).release())}`,
  },
  sendToAll: {
    weight: 1,
    run: async (scene, { actor }) =>
      `a batch sends to each ${actor.type}: ${await operator.sendToAll(scene, actor)}`,
  },
  cancelAll: {
    weight: 0.7,
    run: async (scene, { actor }) =>
      actor.key === ACCOUNT
        ? undefined
        : `a batch cancels each ${actor.type}: ${await operator.cancelAll(scene, actor)}`,
  },
  upgradeAll: {
    weight: 4,
    hosts: REAL,
    run: async (scene, { actor }) =>
      scene.host.code.version === 1
        ? undefined
        : `a batch upgrades each ${actor.type}: ${await operator.upgradeAll(scene, actor)}`,
  },
  upgrade: {
    weight: 10,
    hosts: REAL,
    async run(scene, { actor }) {
      if (scene.host.code.version === 1) return undefined
      const outcome = await operator.outcomeOf(scene, scene.handle(actor).upgrade({ timeoutMs: 20 }))
      return `an operator upgrades ${idOf(actor)}: ${outcome}`
    },
  },
  backUp: { weight: 3, hosts: ['directory'], run: backsUp },
  restore: { weight: 3, hosts: ['directory'], run: restores },
  eraseAfterBackup: { weight: 2, hosts: ['directory'], run: inTurn(sends, backsUp, erases, restores) },
  restoreBare: { weight: 2, hosts: ['directory'], run: inTurn(backsUp, sends, restoresBare, sends) },
  startAgainAfterRestore: {
    weight: 6,
    hosts: ['directory'],
    run: startsAgainAfterRestore,
  },
  move: moveRow,
  compactInHook: { weight: 2, hosts: ['directory'], run: compactsInHook },
  loseEventsAfterBackup: { weight: 4, hosts: ['directory'], run: inTurn(backsUp, sends, restores, sends) },
} satisfies Record<string, Row>

const deploys = {
  sameCode: { weight: 2, hosts: REAL, run: scene => deploy(scene, 'the same code', {}) },
  switchedExport: {
    weight: 8,
    hosts: ['cluster'],
    run(scene) {
      const isUnexported = !scene.host.code.isUnexported
      return deploy(scene, `exportEvents: ${!isUnexported}`, { isUnexported })
    },
  },
  editedMachine: {
    weight: 8,
    hosts: REAL,
    run(scene) {
      const isEdited = !scene.host.code.isEdited
      const what = isEdited ? 'an edited machine' : 'the machine before its edit'
      return keepsPast(scene, () => deploy(scene, what, { isEdited }))
    },
  },
  takeoverWithGrace: {
    weight: 8,
    hosts: ['directory'],
    run: inTurn(outsideWorld.late.run, sends, takesOverWithGrace),
  },
  changedList: changed(1.5, 'list'),
  changedFlag: changed(1, 'flag'),
  changedStep: changed(0.5, 'step'),
  bug: { weight: 4, run: deploysBug },
  yieldedTwice: { weight: 1.5, run: yieldsTwice },
  refused: { weight: 6, hosts: REAL, run: breaksOrder },
  newVersion: {
    weight: 8,
    hosts: REAL,
    run: async scene =>
      scene.host.code.version === 1 ? deploy(scene, 'version 2', { version: 2 }) : undefined,
  },
  rollback: {
    weight: 1.5,
    run: async scene =>
      isChanged(scene) ? deploy(scene, 'the code before the change', { changes: {} }) : undefined,
  },
} satisfies Record<string, Row>

const upgradesWithMailbox = inTurn(
  forActor(outsideWorld.late.run),
  sends,
  sends,
  sends,
  deploys.newVersion.run,
  async (scene, draw) => draw.pick([operators.upgrade, outsideWorld.recover])!.run(scene, draw),
)

const combined = {
  upgradeWithMailbox: {
    weight: 12,
    hosts: REAL,
    run: async (scene, draw) => (draw.actor.type === 'wallet' ? upgradesWithMailbox(scene, draw) : undefined),
  },
} satisfies Record<string, Row>

const machine = {
  crash: {
    weight: 4,
    async run(scene) {
      // In a cluster and in the test runtime, consumers outlive the crash.
      if (scene.host.kind === 'directory') await scene.withoutConsumers(() => scene.host.crash())
      else await scene.host.crash()
      return { virtual: 'the process crashes', directory: 'the process restarts', cluster: 'a member fails' }[
        scene.host.kind
      ]
    },
  },
  isolate: {
    weight: 1,
    hosts: ['cluster'],
    async run(scene, { actor }) {
      const request = newRequest(scene, actor, 'start')
      const outcome = await (scene.host as ClusterHost).isolate(() => make(scene, request))
      return `a member is cut off, and returns after a client starts ${idOf(actor)}: ${outcome}`
    },
  },
  secondZone: {
    // It waits for seconds, so only plans that name it have it.
    weight: 0,
    hosts: [],
    async run(scene, draw) {
      await (scene.host as ClusterHost).visit(() => sends(scene, draw))
      return `a request to ${idOf(draw.actor)} while shards move to a second zone; their journals are deleted, and they move back`
    },
  },
  awaitedRestart: {
    // It takes seconds, so only plans that name it have it.
    weight: 0,
    hosts: [],
    async run(scene, draw) {
      const host = scene.host as ClusterHost
      const fails = () => host.crash().then(() => 'another member fails')
      const trouble = draw.pick([fails, erases, sends])!
      const meanwhile = await host.awaitRestart(() => inTurn(sends, trouble)(scene, draw))
      return `the members wait for one that restarts, while ${meanwhile}`
    },
  },
  lostDisks: {
    // It takes seconds, so only plans that name it have it.
    weight: 0,
    hosts: [],
    async run(scene, draw) {
      const { host } = scene
      const erasure = await erases(scene, draw)
      // With `wait`, an erasure purges the log, so that only the checkpoints have the histories.
      await host.retried(() => scene.handle(draw.actor).erase({ wait: true }))
      await (host as ClusterHost).loseDisks()
      return `${erasure}; all members lose their disks`
    },
  },
  eventsExpire: {
    weight: 4,
    hosts: ['cluster'],
    async run(scene, draw) {
      await scene.withoutConsumers(async () => {
        await sends(scene, draw)
        await scene.host.settle()
        await (scene.host as ClusterHost).purgeEvents()
      })
      return `a request to ${idOf(draw.actor)} while the consumers are down, and the stream of events expires`
    },
  },
  timePasses: { weight: 3, hosts: ['virtual'], run: timePasses([1, 1, 30, 70]) },
} satisfies Record<string, Row>

/** Once a pause has drained, no activity reaches the outside world until the resume. A custom action is part of its event's step. */
const pause: Row = {
  weight: 2,
  async run(scene, draw) {
    const { host, outside } = scene
    const drains = () =>
      host.client.pause({ timeoutMs: 0 }).then(
        () => true,
        error => (error.code === 'Timeout' ? false : Promise.reject(error)),
      )
    await host.awaited(drains())
    await host.settle()
    const isDrained = await host.awaited(drains())
    const before = outside.calls.length
    const between = draw.pick([machine.crash.run, machine.crash.run, cancels, sends]) ?? sends
    const meanwhile = await inTurn(sends, between, sends)(scene, draw)
    if (isDrained)
      for (const { step } of outside.calls.slice(before).filter(call => !call.isAction))
        scene.findings.push(`promise 2: ${step} was called during a pause, so a move would repeat it`)
    await host.awaited(host.client.resume())
    return `an operator pauses${isDrained ? '' : ' while attempts run'}; ${meanwhile}; the operator resumes`
  },
}

const redaction: Row = {
  weight: 1,
  hosts: REAL,
  run: (scene, draw) =>
    chargeCard(scene, () => (draw.pick([true, false]) ? machine.crash.run(scene) : sends(scene, draw))),
}

const invitation: Row = {
  weight: 1,
  hosts: REAL,
  run: scene => inviteTwice(scene, () => machine.crash.run(scene)),
}

const seat: Row = {
  weight: 1,
  hosts: REAL,
  run: scene => holdSeat(scene, () => machine.crash.run(scene)),
}

const movesIn: Row = {
  weight: 1,
  run: (scene, draw) =>
    moveIn(scene, () => (draw.pick([true, false]) ? machine.crash.run(scene) : sends(scene, draw))),
}

const lateEvent: Row = {
  weight: 1,
  run: (scene, draw) =>
    sendLate(scene, () => (draw.pick([true, false]) ? machine.crash.run(scene) : sends(scene, draw))),
}

const searchedErasure: Row = {
  weight: 1,
  run: (scene, draw) =>
    eraseBySearch(scene, () =>
      scene.host.kind === 'virtual' || draw.pick([true, false, false])
        ? machine.crash.run(scene)
        : deploys.newVersion.run(scene),
    ),
}

const uploads: Row = {
  weight: 2,
  // A cluster sweeps its blobs too seldom for a plan: test/integration/cluster/blob-races.test.ts has its cases.
  hosts: ['virtual', 'directory'],
  run: async scene =>
    scene.host.setup.hasRetention ? upload(scene, () => machine.crash.run(scene)) : undefined,
}

const beginsWork: Row = {
  weight: 1.5,
  run(scene, draw) {
    const canEdit = scene.host.kind !== 'virtual' && !scene.host.code.isEdited
    return beginWork(scene, canEdit ? () => deploys.editedMachine.run(scene) : undefined, () =>
      draw.pick([true, false]) ? machine.crash.run(scene) : sends(scene, draw),
    )
  },
}

const changeInPlace: Row = { weight: 1, run: scene => fillBasket(scene, () => machine.crash.run(scene)) }

const keptValues: Row = { weight: 1, run: scene => dropSelectedSlot(scene, () => machine.crash.run(scene)) }

const gainsTimer: Row = {
  weight: 1.5,
  hosts: REAL,
  async run(scene) {
    if (scene.host.code.isEdited) return undefined
    return gainTimer(
      scene,
      () => deploys.editedMachine.run(scene),
      () => machine.crash.run(scene),
    )
  },
}

/** It needs a source or an outbox, so it is never drawn: their tests add it to their plans. */
const catchesUp: Row = {
  weight: 0,
  hosts: [],
  run: (scene, draw) =>
    catchUp(scene, () => (draw.pick([true, false]) ? machine.crash.run(scene) : sends(scene, draw))),
}

/** Likewise. Its source needs a link that can be cut. */
const sourceOutage: Row = {
  weight: 0,
  hosts: [],
  run: (scene, draw) =>
    cutSourceOff(scene, () => (draw.pick([true, false]) ? machine.crash.run(scene) : sends(scene, draw))),
}

const queuedEvents: Row = {
  weight: 2,
  hosts: REAL,
  async run(scene, { pick }) {
    // The tally's activity would wait for the slots of late responses.
    if (scene.host.setup.limits.activitiesRunningMax !== undefined) return undefined
    return overflow(scene, pick(QUEUE_FATES)!, () => machine.crash.run(scene))
  },
}

const PAYROLL_SEEDS = Array.from({ length: 1_000 }, (_, seed) => seed)

const payroll: Row = {
  weight: 2,
  run: (scene, { pick }) => playPayroll(scene, pick(PAYROLL_SEEDS)!),
}

const debts: Row = {
  weight: 1,
  // A move of its shard may interrupt an erasure, whose repeat finds an actor that has ended.
  run: (scene, { pick }) =>
    dropDebts(scene, pick(scene.host.kind === 'cluster' ? DROPPING.slice(0, 2) : DROPPING)!),
}

const table = {
  ...clients,
  ...outsideWorld,
  ...operators,
  ...deploys,
  ...combined,
  ...sagaRows,
  ...correctionRows(machine.crash.run),
  ...machine,
  redaction,
  invitation,
  seat,
  movesIn,
  lateEvent,
  searchedErasure,
  queuedEvents,
  ...messageRows(machine.crash.run),
  catchesUp,
  sourceOutage,
  beginsWork,
  repeatAfterErasure: repeatAfterErasureRow(machine.crash.run),
  untakenEvent: untakenEventRow(machine.crash.run),
  gainsTimer,
  renamedClaim: renamedClaimRow(deploys.editedMachine.run, machine.crash.run),
  listedRun: listedRunRow(machine.crash.run),
  pagedList: pagedListRow(machine.crash.run),
  changeInPlace,
  keptValues,
  rescheduledTimer: rescheduledTimerRow('renewal', deploys.newVersion.run, machine.crash.run),
  correctedSleep: rescheduledTimerRow('lease', deploys.newVersion.run, machine.crash.run),
  prunedAcrossEdit: prunedAcrossEditRow(deploys.editedMachine.run, machine.crash.run),
  answers: answerRow(machine.crash.run),
  onceTool: onceToolRow(machine.crash.run),
  repeatedAsk: repeatedAskRow(machine.crash.run),
  awaitedState: awaitedStateRow(machine.crash.run),
  repeatedToolCall: repeatedToolCallRow(machine.crash.run),
  staffedChat: staffedChatRow(machine.crash.run),
  payroll,
  debts,
  callsInDoubt: callsInDoubtRow(machine.crash.run, 'is canceled'),
  unansweredCalls: callsInDoubtRow(machine.crash.run, 'runs out of attempts'),
  staleDecision: staleDecisionRow(machine.crash.run),
  stoppedTrip: stoppedTripRow,
  pause,
  uploads,
  ...growthRows,
  earlyEvents: earlyEventsRow(machine.crash.run),
  equalPayments: equalPaymentsRow(machine.crash.run),
  editedFields: editedFieldsRow(deploys.editedMachine.run, machine.crash.run),
  addedAttributes: addedAttributesRow(deploys.editedMachine.run, machine.crash.run),
  busyActor: busyActorRow(machine.crash.run),
  keptRecord: keptRecordRow(machine.crash.run),
  orderlyStop: orderlyStopRow(sends),
  failedEvent: failedEventRow(machine.crash.run),
  localConsumers: localConsumersRow(sends, [machine.crash.run, machine.isolate.run, pause.run]),
  groupReset: groupResetRow(sends, machine.crash.run),
  auction: auctionRow(machine.crash.run),
}

export type RowName = keyof typeof table
export const ROWS: Readonly<Record<RowName, Row>> = table
/** The rows that can come before an actor starts. */
export const FAULT_ROWS: readonly RowName[] = ['down', 'down', 'down', 'flaky', 'lost', 'late', 'callback']
