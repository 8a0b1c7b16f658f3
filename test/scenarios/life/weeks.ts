/** What can happen at the end of a week of the life: a deploy or an incident. A new kind of trouble is a new row. */
import assert from 'node:assert/strict'
import { erasePresentPerson, lastingActorsOfPerson, welcomePerson } from './erasure.ts'
import { BUSY, IDLE, type Life } from './life.ts'
import type { Code } from './service.ts'

type Week = (life: Life) => Promise<unknown>

const VERSIONED = [...BUSY, ...IDLE].filter(address => !address.startsWith('agent'))

const edit =
  (kind: keyof Code): Week =>
  life =>
    life.deploy({ ...life.code, [kind]: life.code[kind] + 1 })

export const WEEKS: Readonly<Record<string, Week>> = {
  transition: edit('transition'),
  delay: edit('delay'),
  /** The first such edit adds a timer to a state. No rollback removes it, since a running timer would refuse that. */
  timer: edit('timer'),
  handler: edit('handler'),
  /** No fingerprint sees this edit. Only every third seed has it. */
  constant: edit('constant'),
  field: edit('field'),
  attribute: edit('attribute'),
  rollback(life) {
    const { version, oldest, timer } = life.code
    return life.deploy({ ...(life.releases.at(-2) ?? life.code), version, oldest, timer })
  },
  async version(life) {
    await edit('version')(life)
    for (const address of [...VERSIONED, ...lastingActorsOfPerson(life)]) await life.actor(address).upgrade()
  },
  removal: life => life.deploy({ ...life.code, oldest: life.code.version }),
  crash: life => life.runtime.crash(),
  async quarantine(life) {
    const tally = life.actor('tally/busy')
    await tally.quarantine('under review')
    await assert.rejects(tally.send({ type: 'PING' }), { message: /is quarantined/ })
    await tally.release()
  },
  failure: failAndRetry,
  erasure: life => erasePresentPerson(life).then(() => welcomePerson(life)),
  /** The events of a burst share a commit, which leaves no snapshot between them. */
  burst(life) {
    const address = life.random.pick(['device/idle', 'tally/idle', 'tally/busy'])
    return Promise.all(Array.from({ length: life.random.between(10, 60) }, () => life.poke(address)))
  },
  async reset(life) {
    const address = life.random.pick(['device/busy', 'tally/busy'])
    await life.poke(address)
    const toSeq = life.lastSeqOf(address)
    await life.poke(address)
    await life.actor(address).reset({ toSeq, reason: 'a mistake', rerun: true })
  },
}

export function failAndRetry(life: Life): Promise<void> {
  return life.earning(/an activity failed|an actor ended with an error/, async () => {
    life.outside.isDown = true
    await life.poke('loop/busy')
    await life.runtime.advance(0)
    life.outside.isDown = false
    await life.actor('loop/busy').retry()
    await life.runtime.advance(0)
  })
}
