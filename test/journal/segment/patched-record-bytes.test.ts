/** A record that is stored with only its new ids gives the bytes that the whole record would have. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { plainWriter } from '#actors/codec/codec.ts'
import type { StateAt } from '#actors/model/commit.ts'
import type { ActorRecord, RecentCommand } from '#actors/model/record.ts'
import {
  applyPatch,
  baseIn,
  hasChangedLists,
  hasNewIds,
  withoutPatch,
  writePatchedRecord,
} from '#journal/segment/patched-record.ts'
import { writeRecord } from '#journal/segment/rows.ts'
import { Random } from '#test/simulation/random.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'

const FIRST = new CommitMaker().make([{ address: 'device/1', persistSnapshot: false }]).records[0]!

function idOf(seq: number): RecentCommand {
  const commandId = `é-${seq}-${'x'.repeat(seq % 300)}`
  return { commandId, payload: 'hash', seq, position: 2 ** 40 + seq, at: 1.8e12, handled: seq % 2 === 0 }
}

function wholeBytes(record: ActorRecord): Buffer {
  const to = plainWriter()
  writeRecord(to, record)
  return to.since(0)
}

function patchBytes(record: ActorRecord, idsBefore: ActorRecord): Buffer {
  const to = plainWriter()
  writePatchedRecord(to, { ...FIRST, record, idsBefore }, { seq: idsBefore.seq, state: idsBefore.state })
  return to.since(0)
}

const CASES = {
  'patches on rows': { specialChance: 0, chainChance: 0 },
  'patches on patches': { specialChance: 0, chainChance: 0.5 },
  'patches with dates and maps': { specialChance: 0.1, chainChance: 0 },
}

for (const [name, { specialChance, chainChance }] of Object.entries(CASES))
  test(`${name} give each record's bytes`, () => {
    const random = new Random(1)
    const special = () => (random.chance(0.5) ? new Date(-5) : new Map([[-1, 2]]))
    let before: ActorRecord = { ...FIRST.record, recent: Array.from({ length: 9 }, (_, seq) => idOf(seq)) }
    let base: StateAt = baseIn(wholeBytes(before), before.seq)
    for (let seq = before.seq + 1, ids = 9; seq < 400; seq++) {
      const added = Array.from({ length: random.between(0, 3) }, () => {
        const details = { value: random.chance(specialChance / 4) ? special() : -1 }
        return { ...idOf(ids++), ...(random.chance(0.2) && { error: { name: 'E', message: 'no', details } }) }
      })
      const event = { type: 'LATER', since: random.chance(specialChance) ? special() : -1 }
      const record: ActorRecord = {
        ...before,
        seq,
        timers: [{ number: seq, id: 'later', dueAt: 9, event }],
        recent: [...before.recent, ...added].slice(-20),
        ...(seq > 100 && { hasOlderIds: true }),
      }
      const patch = patchBytes(record, before)
      assert.ok(hasNewIds(patch))
      const applied = applyPatch(patch, seq, base)!
      assert.deepEqual(withoutPatch(patch, applied), wholeBytes(record))
      // The next base is in a memtable, or in the actor's row.
      base = random.chance(chainChance) ? applied : baseIn(wholeBytes(record), seq)
      before = record
    }
  })

test('a patch with new ids and changed children gives both', () => {
  const children = Array.from({ length: 40 }, (_, epoch) => ({ id: `c${epoch}`, src: 'kid', epoch }))
  const before = { ...FIRST.record, children, recent: Array.from({ length: 20 }, (_, seq) => idOf(seq)) }
  const record = {
    ...before,
    seq: before.seq + 1,
    children: children.slice(1),
    recent: [...before.recent, idOf(20)],
  }
  const base = baseIn(wholeBytes(before), before.seq)
  const to = plainWriter()
  writePatchedRecord(to, { ...FIRST, record, before, idsBefore: before }, base)
  const patch = to.since(0)
  assert.ok(hasNewIds(patch) && hasChangedLists(patch))
  assert.deepEqual(withoutPatch(patch, applyPatch(patch, record.seq, base)!), wholeBytes(record))
})

test('new ids are refused by a stored record that has other ids than their base', () => {
  const before = { ...FIRST.record, recent: Array.from({ length: 20 }, (_, seq) => idOf(seq)) }
  const record = { ...before, seq: before.seq + 1, recent: [...before.recent, idOf(20)] }
  const other = baseIn(wholeBytes({ ...before, recent: before.recent.slice(1) }), before.seq)
  assert.equal(applyPatch(patchBytes(record, before), record.seq, other), undefined)
})
