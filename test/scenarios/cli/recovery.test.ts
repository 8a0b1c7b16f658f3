/** Follows "Recover from a disaster" through a real backup and a paused restore. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import {
  type AnyDefinition,
  type Client,
  createRuntime,
  defineWorkflow,
  saga,
  step,
  undo,
} from '#runtime/index.ts'
import { importPage, type PageWorkflow } from '#test/support/import-page.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { ended, until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

async function service(t: TestContext, definition: AnyDefinition) {
  const directory = temporaryDirectory()
  const at = (name: string) => join(directory.path, name)
  const open = (name: string) =>
    createRuntime({ actors: [definition], path: at(name), logger: { warn() {}, error() {} } })
  let runtime = await open('data')
  t.after(() => runtime.stop().finally(directory.remove))
  async function restore(name: string) {
    await runtime.stop()
    const { code, stderr } = await perdure(undefined, 'restore', at('backup'), at(name), '--paused')
    assert.equal(code, 0, stderr)
    runtime = await open(name)
    return runtime
  }
  return { original: runtime, backup: () => runtime.backup(at('backup')), restore }
}

test("the recipe's callback URL works for a run that began after the backup", async t => {
  process.env.CALLBACK_SECRET = 'the secret of this test'
  t.after(() => delete process.env.CALLBACK_SECRET)
  const { contract, signer, onSigned } = await importPage<{
    contract: PageWorkflow
    signer: { request(url: string, key: string): unknown }
    onSigned(runtime: Client, key: string, token: string, by: string): Promise<number>
  }>('docs/guides/recipes.md')
  const requests: { url: string; key: string }[] = []
  signer.request = (url, key) => requests.push({ url, key })
  const { original, backup, restore } = await service(t, contract)
  await backup()
  await original.actor(contract, 'c').start(undefined, { id: 'c' })
  const first = await until(() => requests[0])

  const restored = await restore('restored')
  await restored.actor(contract, 'c').start(undefined, { id: 'c' })
  assert.equal(await onSigned(restored, 'c', first.url.split('/').at(-1)!, 'ann'), 200)
  await restored.resume()
  assert.equal(await ended(restored.actor(contract, 'c').output()), 'ann')
  assert.deepEqual(requests, [first, first])
})

test('refunded orders ship on their late events, unless they are canceled first', async t => {
  /** What the providers have done, by idempotency key. */
  const effects = new Map<string, string>()
  const call = (name: string, key: string) =>
    step(name, ({ idempotencyKey }) => void effects.set(idempotencyKey, `${name} ${key}`))
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'OFFER' } | { type: 'ACCEPT' } },
    *run({ receive, key }, timeoutMs: number) {
      yield* saga(function* () {
        yield* undo(() => call('refund', key))
        yield* call('charge', key)
        if (key.startsWith('old')) yield* receive('OFFER')
        if (!(yield* receive('ACCEPT', { timeoutMs }))) throw new Error('not accepted in time')
        yield* call('ship', key)
      })
    },
  })
  const [old, lost] = [
    ['old', 'old-late'],
    ['lost', 'lost-late'],
  ]
  const all = [...old, ...lost]
  const keysOf = (name: string) => all.filter(key => [...effects.values()].includes(`${name} ${key}`))
  const start = (client: Client, keys: string[]) =>
    Promise.all(
      keys.map(key => client.actor(order, key).start(key.endsWith('late') ? 1 : 86_400_000, { id: key })),
    )
  const accept = (client: Client) =>
    Promise.allSettled(all.map(key => client.actor(order, key).send({ type: 'ACCEPT' }, { id: 'accept' })))
  const ends = (client: Client, keys = all) =>
    ended(Promise.allSettled(keys.map(key => client.actor(order, key).output())))

  const { original, backup, restore } = await service(t, order)
  await start(original, old)
  for (const key of old) await original.actor(order, key).waitFor('#OFFER')
  // The pause keeps the short timer running until it is in the backup.
  await original.pause()
  for (const key of old) await original.actor(order, key).send({ type: 'OFFER' })
  await backup()
  await original.resume()
  await start(original, lost)
  await ends(original, ['old-late', 'lost-late'])
  await accept(original)
  await ends(original)
  assert.deepEqual(
    [keysOf('ship'), keysOf('refund')],
    [
      ['old', 'lost'],
      ['old-late', 'lost-late'],
    ],
  )
  const before = new Map(effects)

  async function recover(name: string, canceled: string[]): Promise<void> {
    const restored = await restore(name)
    await start(restored, lost)
    for (const key of canceled) await restored.actor(order, key).cancel('refunded before the restore')
    await accept(restored)
    await restored.resume()
    await ends(restored)
    for (const key of ['old', 'lost']) await restored.actor(order, key).output()
  }
  await recover('in order', keysOf('refund'))
  assert.deepEqual(effects, before)
  await recover('without cancellations', [])
  assert.deepEqual(keysOf('ship'), all)
})
