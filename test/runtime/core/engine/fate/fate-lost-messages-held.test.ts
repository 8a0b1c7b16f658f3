import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deadLetters } from '#test/support/engine-fixture.ts'
import { fragileBooking } from '#test/support/fragile-booking.ts'
import { withWallets } from '#test/support/wallets.ts'

for (const [options, letters] of [
  [{}, ['late', 'paid']],
  [{ unhandled: 'refuse' }, ['late', 'paid']],
  [{ unhandled: 'ignore' }, []],
] as const)
  test(`a held command that is then ignored becomes a dead letter: ${JSON.stringify(options)}`, async t => {
    const { booking, fix } = fragileBooking(options)
    const { rt } = withWallets(t, [booking])
    const handle = rt.actor(booking, 'b')
    await handle.send({ type: 'PAY' })
    await rt.advance('1s')
    await handle.send({ type: 'CANCEL' }, { id: 'late' })
    await handle.cancel('while it is paid', { id: 'paid' })
    await handle.send({ type: 'LEAVE' })
    await handle.cancel('after its end')
    fix()
    await handle.retry()
    assert.equal((await handle.getSnapshot())?.value, 'closed')
    assert.deepEqual(
      deadLetters(rt).map(({ command }) => command.commandId),
      letters,
    )
  })
