/**
 * Runs steps one after the other, with days between them.
 */
import { activity, defineWorkflow } from 'perdure'
import { DAY, runIfMain } from './run.ts'

const createAccount = activity(
  async ({ input, idempotencyKey }: { input: string; idempotencyKey: string }) => ({
    account: `${input}-${idempotencyKey.length}`,
  }),
)
const sendMail = activity(async ({ input }: { input: { to: string; template: string } }) => {
  console.log(`to ${input.to}: ${input.template}`)
})

export const onboarding = defineWorkflow({
  type: 'onboarding',
  version: '1',
  actors: { createAccount, sendMail },
  *run({ createAccount, sendMail, sleep }, { email }: { email: string }) {
    const { account } = yield* createAccount(email)
    yield* sendMail({ to: email, template: 'welcome' })
    yield* sleep(3 * 86_400_000)
    yield* sendMail({ to: email, template: 'tips' })
    return account
  },
})

await runIfMain(import.meta.url, { actors: [onboarding] }, async runtime => {
  const actor = runtime.actor(onboarding, 'ann')
  await actor.start({ email: 'ann@example.com' })
  await runtime.advance(3 * DAY)
  return await actor.output()
})
