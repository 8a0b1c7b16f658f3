/** Actors wait through generated edits of their program. `run.ts` plays further seeds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fewRuns } from '#test/support/effort.ts'
import { playStory } from './story.ts'

/** Each of these seeds has found a fault. */
const KNOWN_SEEDS = {
  19: 'a function that branches takes the option renamed',
  27: 'verify names a default beside a transform, although the function throws on the placeholder',
  30: 'migrate cannot pass on a context that has missed an inner field',
  80: 'migrate gets the new name of a renamed field, although the old version is gone',
  105: 'a timer that a rollback has canceled does not stop an idle actor at the next edit',
  50933: 'a declared rename reaches an actor whose input is gone, although the function branches',
  51036: 'verify names a default that a fork lacks, although the function throws on the placeholder',
  51297: 'an upgrade is refused while a stored event does not fit, although the old version is gone',
  51527: 'migrate cannot pass on a field that an unfit actor lacks, although the function hides its fields',
  60242: 'a rollback takes a rename back, although a stand-in shows the same fields in both builds',
  61272: 'an actor with a stale field after a rollback stays suspended at the next edit',
}

async function assertEndsRightly(seed: number): Promise<void> {
  const { findings, endings, lines } = await playStory(seed)
  assert.deepEqual(findings, [], `seed ${seed}:\n${[...lines, ...findings].join('\n')}`)
  assert.ok(endings.length >= 3)
}

for (const [seed, subject] of Object.entries(KNOWN_SEEDS))
  test(subject, () => assertEndsRightly(Number(seed)))

test('each actor ends as the manual says, or was reported and is listed', async () => {
  for (let seed = 1; seed <= fewRuns(240); seed++) await assertEndsRightly(seed)
})
