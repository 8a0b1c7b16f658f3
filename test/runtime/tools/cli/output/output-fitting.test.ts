/** Truncation of text to the width of a terminal. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { cut, fitToWidth } from '#runtime/tools/cli/output/output.ts'

describe('text for a terminal', () => {
  it('is cut between characters, and wide characters count as two columns', () => {
    assert.equal(cut('approval', 8), 'approval')
    assert.equal(cut('approval', 7), 'approv…')
    assert.equal(cut('注文注文', 6), '注文…')
    assert.equal(cut('a👩‍👩‍👧b', 3), 'a…')
    assert.equal(cut('x'.repeat(1_000), Number.POSITIVE_INFINITY).length, 1_000)
  })

  it('in a table keeps the first column whole as long as others can be cut', () => {
    const rows = [
      ['ACTOR', 'STATE', 'ERROR'],
      ['order/o-1234567890', 'charging', 'the gateway is down and does not say for how long'],
    ]
    const [, row = []] = fitToWidth(rows, 50)
    assert.deepEqual([row[0], row[1]], ['order/o-1234567890', 'charging'])
    assert.equal(row.join('  ').length, 50)
    assert.match(row[2] ?? '', /^the gateway.*…$/)
    assert.equal(fitToWidth(rows, 24)[1]?.[0], 'order/o…')
    assert.equal(fitToWidth(rows, Number.POSITIVE_INFINITY), rows)
  })
})
