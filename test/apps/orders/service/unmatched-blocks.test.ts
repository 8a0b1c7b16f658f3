/** A block that cannot match gets a warning, and an address matches with any port. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import { signalsOf } from '#apps/orders/service/intake/signals.ts'
import { warnOfChangedSignalKey } from '#apps/orders/service/signal-key.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until } from '#test/support/until.ts'
import { connect, openMarkedShop, shareVirtualClock } from './marked-shop.ts'

test("the reply warns of a gateway's names, domains, ranges and local numbers, and sets them all", async t => {
  const shop = await openMarkedShop(t)
  shareVirtualClock(t, shop.runtime)
  await shop.buy('o', { signals: { shipTo: '1 High St' } })
  const doubtful = [
    ['card_fingerprint', 'Qw83Lm02', /signal: no order has had a signal 'cardfingerprint'/],
    ['ip_address', '192.0.2.61', /signal: no order has had a signal 'ipaddress'/],
    ['email', '@throwaway.example', /value: .* no domain/],
    ['email', '*@throwaway.example', /value: .* no domain/],
    ['email', 'throwaway.example', /value: .* no domain/],
    ['email', 'Tom <tom@example.com>', /value: .* not a single email address/],
    ['ip', '203.0.113.0/24', /value: .* no range/],
    ['ip', '203.0.113.1 - 203.0.113.9', /value: .* no range/],
    ['ip', '203.0.113.*', /value: .* no range/],
    ['ip', '2001:db8::/32', /value: .* no range/],
    ['phone', '(202) 555-0147', /value: .* country code/],
  ] as const
  const sound = [
    ['card', 'Qw83Lm02'],
    ['E-Mail', ' Tom+1@Example.com'],
    ['ip', '192.0.2.61:4000'],
    ['ip', '2001:db8::1'],
    ['phone', '(+1) 202 555-0147'],
    ['phone', '0049 30 12345'],
    ['ship_to', '2 High St'],
  ] as const
  async function put(kind: string, list: readonly (readonly unknown[])[]) {
    const entries = list.map(([signal, value]) => ({ kind, signal, value, note: 'an earlier list' }))
    return (await shop.request('PUT', '/marks', entries)).body
  }

  const { warnings } = await put('block', [...doubtful, ...sound])
  assert.equal(warnings.length, doubtful.length, warnings.join('\n'))
  for (const [index, [, value, expected]] of doubtful.entries()) {
    assert.match(warnings[index], new RegExp(`^${index}\\.${expected.source}`))
    assert.ok(!warnings[index].includes(value))
  }
  assert.equal((await shop.request('GET', '/marks')).body.marks.length, doubtful.length + sound.length)
  assert.deepEqual(Object.keys(await put('block', sound)), ['subjects'])
  assert.deepEqual(Object.keys(await put('none', doubtful)), ['subjects'])
})

test('a blocked IP address matches with any port', async t => {
  const shop = await openMarkedShop(t)
  await shop.mark(...['198.51.100.23', '2001:db8::23'].map(value => ({ kind: 'block', signal: 'ip', value })))
  for (const [ip, decision] of Object.entries({
    '198.51.100.23:51202': 'review',
    '::ffff:198.51.100.23:51202': 'review',
    '[::ffff:198.51.100.23]:80': 'review',
    '[2001:DB8:0::23]:51203': 'review',
    '198.51.100.2:3': 'accept',
    '2001:db8::23:80': 'accept',
  }))
    assert.equal((await shop.buy(`o-${ip.replace(/\W/g, '')}`, { signals: { ip } })).decision, decision, ip)
})

test('a value that is no IP address with a port keeps the spelling that 1.3 has hashed', () => {
  for (const value of ['12:34', '1.2.3:80', 'proxy:80', '[proxy]:80', '192.0.2.1:http', '[::ffff:192.0.2.1]'])
    assert.deepEqual(signalsOf([['ip', value]]), { ip: value })
  assert.deepEqual(signalsOf([['device', '192.0.2.1:80']]), { device: '192.0.2.1:80' })
})

test('the intake reports a phone number without its country code', () => {
  const isReported = (phone: string | number) => {
    let reports = 0
    const bytes = Buffer.from(JSON.stringify({ orderId: 'o', amount: 1, signals: { Phone: phone } }))
    readMessage(bytes, 0, { signalKey: 'a secret', onPhoneWithoutCountryCode: () => reports++ })
    return reports > 0
  }
  const local = ['(202) 555-0147', '030 12345', 2025550147]
  assert.deepEqual(
    [...local, '+1 202 555 0147', 'tel: ＋49 30 12345', '0049 30 12345', 'none'].filter(isReported),
    local,
  )
})

test('a start warns of a changed SIGNAL_KEY, and again while blocks of another key remain', async t => {
  const { runtime } = await openMarkedShop(t)
  shareVirtualClock(t, runtime)
  const [first, second] = ['the first secret key', 'the second secret key']
  async function start(key: string | undefined) {
    const warnings: string[] = []
    await runtime.advance('1s')
    await warnOfChangedSignalKey(runtime, key, text => warnings.push(text))
    return warnings.join('\n')
  }
  const block = (SIGNAL_KEY: string, value: string, days: number) =>
    connect(runtime, { SIGNAL_KEY }).mark({ kind: 'block', signal: 'card', value, days })

  assert.equal(await start(undefined), '')
  await block(first, 'from before the first record', 10)
  assert.equal(await start(first), '')
  await block(first, 'stolen', 20)
  assert.equal(await start(first), '')

  assert.match(await start(second), /^SIGNAL_KEY has changed.*\n.*there are 2\)/)
  await block(second, 'stolen', 1)
  assert.match(await start(second), /^Blocks of signals.*there are 2\)/)
  assert.match(await start(first), /^SIGNAL_KEY is back at an earlier value.*\n.*there are 1\)/)
  await runtime.advance('1d')
  assert.equal(await start(first), '')
  assert.match(await start(undefined), /^SIGNAL_KEY has been removed.*\n.*there are 2\)/)
})

test('the service logs a changed key, and the first phone number without a country code', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using service = new OrderService({ PERDURE_PATH: path, SIGNAL_KEY: 'the first secret key' })
  await service.start()
  for (const orderId of ['o-1', 'o-2'])
    await service.post({ orderId, amount: 20, signals: { phone: '(202) 555-0147' } })
  const feeds = async () => JSON.stringify(await service.get('/actors?type=feed'))
  await until(async () => (await feeds()).includes('signal-key') || undefined)
  await service.stop('SIGTERM')
  assert.equal(service.output.match(/country code/g)?.length, 1)
  assert.doesNotMatch(service.output, /SIGNAL_KEY|555-0147/)

  service.env.SIGNAL_KEY = 'the second secret key'
  await service.start()
  await until(() => service.output.includes('SIGNAL_KEY has changed') || undefined)
})
