/** Judges the bank by what its clients can read: each payment is in exactly one place, and in its account unless there was a reason. */
import assert from 'node:assert/strict'
import { until } from '#test/support/until.ts'
import { type Credit, type Payment, REFUNDS, RELIABLE } from './actors.ts'
import type { Host } from './hosts.ts'

type Place = 'account' | 'refund' | 'dead letter'
interface Found {
  readonly id: string
  readonly cents: number
  readonly place: Place
  /** The address of the store or machine that has booked it, unless that is a safe. */
  readonly account?: string | undefined
}

const ENDING = [
  'payer',
  'sender',
  'courier',
  'till',
  'terminal',
  'rental',
  'burst',
  'escrow',
  'lane',
] as const

/** Audits before and after an operator retries all dead letters. @returns how many payments were in each place at first */
export async function audit(host: Host, payments: readonly Payment[]): Promise<Record<Place, number>> {
  const counts = { account: 0, refund: 0, 'dead letter': 0 }
  for (const { place } of await balanced(host, payments)) counts[place]++
  const letters: string[] = []
  for await (const { id } of host.client.deadLetters.list()) letters.push(id)
  // The letter of a receiver that has ended is refused again.
  for (const id of letters) await host.client.deadLetters.retry(id).catch(() => {})
  const left = (await balanced(host, payments)).filter(({ place }) => place === 'dead letter')
  assert.deepEqual(
    left.filter(({ id }) => payments[Number(id)]!.to === 'jar'),
    [],
    'a jar takes its letters after the fix',
  )
  return counts
}

/** Messages may be under way, so it looks until all runs have ended and the books are right. */
function balanced(host: Host, payments: readonly Payment[]): Promise<Found[]> {
  return until(async () => {
    await host.pass(5)
    await resumeFailedRuns(host)
    assert.deepEqual(await unfinishedRuns(host), [])
    const found = [...(await booked(host)), ...(await reported(host, payments))]
    assert.deepEqual(faultsOf(payments, found), [])
    return found
  })
}

/** Retries the runs whose shipment has failed, and reopens failed lanes with an empty job. */
async function resumeFailedRuns({ client, bank }: Host): Promise<void> {
  for await (const { key } of client.list(bank.sender, { status: 'error' }))
    await client.actor(bank.sender, key).retry()
  for await (const { key } of client.list(bank.lane, { status: 'error' }))
    await client.actor(bank.lane, key).send({ type: 'credit', id: 'empty', cents: 0 }, { start: {} })
}

async function unfinishedRuns({ client, bank }: Host): Promise<string[]> {
  const runs: string[] = []
  for (const type of ENDING)
    for (const status of ['active', 'error'] as const)
      for await (const { id } of client.list(bank[type], { status })) runs.push(`${id} (${status})`)
  return runs
}

async function booked({ client, bank }: Host): Promise<Found[]> {
  const found: Found[] = []
  for (const type of ['wallet', 'vault', 'jar', 'safe'] as 'safe'[])
    for await (const { key } of client.list(bank[type]))
      for (const [id, cents] of (await client.actor(bank[type], key).getSnapshot())!.context.book)
        found.push({
          id,
          cents,
          place: key === REFUNDS ? 'refund' : 'account',
          account: type === 'safe' ? undefined : `${type}/${key}`,
        })
  return found
}

async function reported({ client }: Host, payments: readonly Payment[]): Promise<Found[]> {
  const found: Found[] = []
  for await (const { command } of client.deadLetters.list())
    found.push({ ...(command as { event: Credit }).event, place: 'dead letter' })
  // An asker has got an error and has refunded, so the report of its event holds no money.
  return found.filter(({ id, cents }) => cents > 0 && payments[Number(id)]!.by !== 'ask')
}

function faultsOf(payments: readonly Payment[], found: readonly Found[]): string[] {
  const faults: string[] = []
  const places = payments.map((): Place[] => [])
  const latest = new Map<string | undefined, number>()
  const note = (fault: string, payment: Payment) => faults.push(`${fault}: ${JSON.stringify(payment)}`)
  for (const { id, cents, place, account } of found) {
    const number = Number(id)
    const payment = payments[number]!
    places[number]!.push(place)
    if (cents !== payment.cents) note(`${cents} cents`, payment)
    if (account && account !== `${payment.to}/${payment.key}`) note(`booked by ${account}`, payment)
    if (payment.series && number < (latest.get(payment.series) ?? 0)) note('out of order', payment)
    latest.set(payment.series, number)
  }
  for (const [number, payment] of payments.entries()) {
    const [place, second] = places[number]!
    if (place === undefined) note('lost', payment)
    else if (second !== undefined) note(`doubled in ${place} and ${second}`, payment)
    else if (place !== 'account' && RELIABLE.includes(payment.to) && payment.type === 'credit')
      note(`needless ${place}`, payment)
  }
  return faults
}
