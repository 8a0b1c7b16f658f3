/**
 * An operator follows docs/operate/recovery.md after a lost disk, and the bookings must then match the gateway's
 * ledger.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSoak } from '#test/support/effort.ts'
import { until } from '#test/support/until.ts'
import { type Fact, followPage, Hotel, isDeclined } from './hotel.ts'

/** The shares of a payment that a cancellation refunds. */
const [OLD_CODE, NEW_CODE] = [0.5, 0.7]

/** Makes the backup in the middle of a day that leads to `AFTER_THE_DAY`. */
async function playDay(hotel: Hotel): Promise<void> {
  await hotel.deploy(OLD_CODE)
  await hotel.play('ended', 'BOOK', 'CANCEL')
  await hotel.play('waiting', 'BOOK')
  await hotel.play('staying', 'BOOK', 'CONFIRM', 'DISCOUNT')
  const answer = hotel.delayAnswers('charging')
  await hotel.publish('charging', 'BOOK')
  await until(() => hotel.booking('charging').getSnapshot())
  await hotel.backUp()
  answer()
  await hotel.untilIdle('charging')
  await hotel.play('charging', 'CONFIRM')
  await hotel.play('waiting', 'CONFIRM')
  await hotel.play('staying', 'CANCEL')
  await hotel.play('new', 'BOOK', 'CONFIRM')
  await hotel.play('leaving', 'BOOK', 'CONFIRM', 'DISCOUNT', 'CANCEL')
  await hotel.play('declined', 'BOOK')
  await hotel.play('hasty', 'BOOK', 'CONFIRM')
  await hotel.clickTwice('hasty')
  await hotel.missDeadline('late')
}

const AFTER_THE_DAY: Parameters<Hotel['assertMatchesLedger']>[0] = {
  ended: ['refunded', 10_000, -5_000],
  waiting: ['confirmed', 10_000],
  staying: ['refunded', 10_000, -1_000, -4_500],
  charging: ['confirmed', 10_000],
  new: ['confirmed', 10_000],
  leaving: ['refunded', 10_000, -1_000, -4_500],
  declined: ['declined'],
  hasty: ['confirmed', 10_000, -1_000],
  late: ['refunded', 10_000, -5_000],
}

function withoutLateEvents(facts: Fact[]): Fact[] {
  const isAfterDeadline = (guest: string, index: number) =>
    facts.slice(0, index).some(fact => fact.kind === 'deadline' && fact.guest === guest)
  return facts.filter((fact, index) => fact.kind !== 'message' || !isAfterDeadline(fact.guest, index))
}

test('the short way, for messages with ids, a machine that defers them, and no deploy since the backup', async t => {
  const hotel = await Hotel.open(t, { followsChecklist: true })
  await playDay(hotel)
  await hotel.booking('phone').start({ guest: 'phone', type: 'BOOK', holdMs: 1e8, id: 'p-1' }, { id: 'p-1' })
  await hotel.booking('phone').ask({ type: 'CONFIRM' }, { id: 'p-2', until: 'confirmed' })
  await hotel.play('fraud', 'BOOK', 'CONFIRM', 'DISCOUNT')
  await hotel.run('ask', 'booking/fraud', 'CANCEL', '--until', 'done')
  const lost = await hotel.loseDisk()
  for (const type of ['BOOK', 'CONFIRM'] as const) await hotel.publish('outage', type)

  let ended: string[] = []
  await followPage('The short way', {
    Restore: () => hotel.restorePaused().then(() => hotel.deploy(OLD_CODE)),
    'Find the actors that ended without a message'() {
      const hasCanceled = (guest: string) =>
        lost.some(fact => fact.kind === 'message' && fact.guest === guest && fact.type === 'CANCEL')
      ended = lost.flatMap(fact =>
        fact.kind === 'call' && fact.call === 'refund' && !hasCanceled(fact.guest) ? fact.guest : [],
      )
      assert.deepEqual(ended, ['late', 'fraud'])
    },
    async 'End those actors again'() {
      for (const guest of ended) {
        for (const fact of withoutLateEvents(lost))
          if (fact.kind === 'message' && fact.guest === guest) await hotel.sendByHand(fact)
        assert.match(await hotel.run('send', `booking/${guest}`, 'CANCEL', '--id', 'recovery-1'), /is held/)
      }
    },
    async 'Repeat what clients and operators sent directly'() {
      await hotel.sendByHand({ guest: 'phone', type: 'BOOK', holdMs: 1e8, id: 'p-1' })
      await hotel.run('send', 'booking/phone', 'CONFIRM', '--id', 'p-2')
    },
    'Have the other messages delivered again': () => hotel.run('resume', '--source', 'bookings'),
    Resume: () => hotel.run('resume'),
    'Compare with your providers': () =>
      hotel.assertMatchesLedger({
        ...AFTER_THE_DAY,
        phone: ['confirmed', 10_000],
        fraud: ['refunded', 10_000, -1_000, -4_500],
        outage: ['confirmed', 10_000],
      }),
  })
})

test('the long way, without ids or defer, and with a deploy that has changed the refunds', {
  skip: !isSoak && 'only in the soak',
}, async t => {
  const hotel = await Hotel.open(t, { followsChecklist: false })
  await playDay(hotel)
  await hotel.deploy(NEW_CODE)
  await hotel.play('new', 'CANCEL')
  await hotel.missDeadline('later')
  const lost = await hotel.loseDisk()
  await hotel.publish('waiting', 'CANCEL')
  await hotel.publish('outage', 'BOOK')

  async function repeat(facts: Fact[]): Promise<void> {
    for (const fact of facts) {
      const actor = `booking/${fact.guest}`
      if (fact.kind === 'message')
        await hotel.sendByHand(fact).catch(error => {
          const isSecondClick = fact.guest === 'hasty' && error.code === 'NotHandled'
          if (!isSecondClick) throw error
        })
      if (fact.kind === 'deadline') await hotel.run('send', actor, 'CANCEL')
      if (fact.kind !== 'call') continue
      const outcome = isDeclined(fact.guest)
        ? ['failed', 'declined']
        : ['done', 'paid', `--result=${fact.cents}`]
      await hotel.run('settle', actor, fact.call, ...outcome)
    }
  }
  let [before, after]: [Fact[], Fact[]] = [[], []]
  await followPage('The long way', {
    'Restore, and start the code of the backup': () =>
      hotel.restorePaused().then(() => hotel.deploy(OLD_CODE)),
    'List what has happened since the backup'() {
      before = withoutLateEvents(lost)
      after = before.splice(before.findIndex(({ kind }) => kind === 'deploy'))
    },
    'Repeat the list up to the first deploy': () => repeat(before),
    'Deploy the next code, and go on': () => hotel.deploy(NEW_CODE).then(() => repeat(after)),
    'Keep sources and the outbox from delivering the messages that you have repeated or left out'() {
      const { sequence } = lost.findLast(fact => fact.kind === 'message')!
      return hotel.run('resume', '--source', 'bookings', '--from', `${sequence + 1}`)
    },
    Resume: () => hotel.run('resume'),
    'Compare with your providers': () =>
      hotel.assertMatchesLedger({
        ...AFTER_THE_DAY,
        new: ['refunded', 10_000, -7_000],
        later: ['refunded', 10_000, -7_000],
        waiting: ['refunded', 10_000, -7_000],
        outage: ['held', 10_000],
      }),
  })
})
