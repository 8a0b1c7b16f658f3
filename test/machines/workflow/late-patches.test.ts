/**
 * Generated workflows whose steps are added, removed and moved without `patched`. Runs start and go on in each of three deploys, of which
 * the last brings the patches. The judge sees only the calls: each run must have made those of one choice of the edits, once.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyDefinition, defineWorkflow, NonRetryableError, type Step, step } from '#runtime/index.ts'
import { Random } from '#test/simulation/random.ts'
import { Deploys } from '#test/support/edited-code.ts'
import { fewRuns } from '#test/support/effort.ts'

interface Line {
  readonly kind: 'step' | 'all' | 'receive' | 'sleep'
  readonly name: string
  /** The line exists only with that edit, or only without it. */
  readonly when?: readonly [edit: number, isEdited: boolean]
}

const EDITS_MAX = 4

function drawProgram(random: Random): Line[] {
  const kinds = ['step', 'step', 'step', 'all', 'receive', 'receive', 'sleep'] as const
  const lines: Line[] = Array.from({ length: random.between(3, 8) }, (_, index) => ({
    kind: random.pick(kinds),
    name: `s${index}`,
  }))
  for (let edit = random.between(0, EDITS_MAX - 1); edit >= 0; edit--) {
    const line = { kind: random.pick(['step', 'step', 'all'] as const), name: `e${edit}` }
    // It is added, removed or moved.
    for (const isEdited of random.pick([[true], [false], [true, false]]))
      lines.splice(random.between(0, lines.length), 0, { ...line, when: [edit, isEdited] })
  }
  return lines
}

function callsOf({ kind, name }: Line): string[] {
  return { step: [name], all: [`${name}a`, `${name}b`], receive: [], sleep: [] }[kind]
}

/** @param hasEdits undefined for the code that asks `patched` */
function build(
  lines: readonly Line[],
  call: (name: string) => Step<void>,
  hasEdits: boolean | undefined,
): AnyDefinition {
  return defineWorkflow({
    type: 'order',
    version: '1',
    *run({ all, receive, sleep, patched }) {
      for (const line of lines) {
        if (line.when && (hasEdits ?? patched(`edit ${line.when[0]}`)) !== line.when[1]) continue
        if (line.kind === 'receive') yield* receive('GO')
        else if (line.kind === 'sleep') yield* sleep('1m')
        else yield* line.kind === 'all' ? all(callsOf(line).map(call)) : call(line.name)
      }
    },
  })
}

function unlessDone(error: { details?: { status?: string } }): void {
  if (error.details?.status !== 'done') throw error
}

for (let seed = 1; seed <= fewRuns(160); seed++)
  test(`runs end with each effect once, although the patches come a deploy late (seed ${seed})`, async t => {
    const random = new Random(seed)
    const lines = drawProgram(random)
    const effects = new Map<string, string[]>()
    const keys = new Map<string, Set<string>>()
    const troubles = new Map<string, Error>()
    const call = (name: string) =>
      step(
        name,
        ({ actor, idempotencyKey }) => {
          const id = `${actor.key} ${name}`
          keys.set(id, (keys.get(id) ?? new Set<string>()).add(idempotencyKey))
          if (troubles.has(id)) throw troubles.get(id)
          effects.get(actor.key)!.push(name)
        },
        { retry: { initialMs: '1m', maxMs: '1m' } },
      )

    const deploys = new Deploys(t)
    for (const hasEdits of [false, true, undefined]) {
      await deploys.deploy(build(lines, call, hasEdits))
      for (let count = 0; count < 3; count++) {
        const key = `o${effects.size}`
        effects.set(key, [])
        troubles.set(
          `${key} ${random.pick(lines).name}`,
          random.pick([new Error('down'), new NonRetryableError('declined')]),
        )
        await deploys.send(key)
      }
      for (const key of effects.keys())
        if (random.chance(0.5)) await deploys.send(key, 'GO').catch(unlessDone)
      await deploys.runtime.advance(random.pick([0, 90_000]))
    }

    troubles.clear()
    if (random.chance(0.5)) await deploys.runtime.crash()
    const events = lines.filter(({ kind }) => kind === 'receive').map(() => 'GO')
    for (const key of effects.keys()) {
      if ((await deploys.state(key)).status === 'error') await deploys.actor(key).retry()
      await deploys.send(key, ...events).catch(unlessDone)
    }
    await deploys.runtime.advance('1h')

    const allowed = Array.from({ length: 2 ** EDITS_MAX }, (_, edits) =>
      lines
        .filter(({ when }) => !when || Boolean((edits >> when[0]) & 1) === when[1])
        .flatMap(callsOf)
        .join(),
    )
    for (const [key, made] of effects) {
      const story = `${key} made ${made} of ${JSON.stringify(lines)} ${deploys.suspension(`order/${key}`)}`
      assert.equal((await deploys.state(key)).status, 'done', story)
      assert.ok(allowed.includes(made.join()), story)
    }
    for (const [id, used] of keys) assert.equal(used.size, 1, `the keys of ${id}`)
    assert.deepEqual(deploys.differences(), [])
  })
