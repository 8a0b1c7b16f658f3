/**
 * While a refund waits for the staff, the customer writes twice and the staff reply. Then the process crashes. The
 * refund must still wait and be paid once, and each message must be in the conversation once. The last replies are
 * still queued when the model answers. It must get them, except the one that its filter refuses.
 */
import { chatMessages } from '#machines/agent/index.ts'
import type { Row } from './rows.ts'

const EXPECTED = 'question assistant correction reply thanks assistant POISON laterReply'

export function staffedChatRow(crash: Row['run']): Row {
  return {
    weight: 0.5,
    hosts: ['virtual', 'directory'],
    async run(scene, draw) {
      const { host, outside, findings } = scene
      const key = scene.newId('helpdesk')
      const chat = () => host.client.actor(host.definitions.helpdesk, key)
      const write = (id: string, role: string, mode: string) => {
        const parts = [{ type: 'text', text: `${id} of ${key}` }]
        return host.awaited(chat().ask({ type: 'MESSAGE', mode, message: { id, role, parts } }))
      }
      // Late responses may hold all slots.
      await host.awaited(outside.repair(host.client))
      await write('question', 'user', 'steer')
      const { context } = Object(await host.awaited(chat().waitFor('#waiting')))
      await write('correction', 'user', 'steer')
      await write('reply', 'assistant', 'append')
      await write('thanks', 'user', 'steer')
      for (const id of ['POISON', 'laterReply']) await write(id, 'assistant', 'append')
      const crashed = await crash(scene, draw)
      // The customer's page repeats its last request.
      await write('thanks', 'user', 'steer')
      const approval = { type: 'TOOL_APPROVAL', toolCallId: context.waiting[0].toolCallId, approved: true }
      const { handled } = await host.awaited(chat().ask(approval))
      await host.awaited(chat().waitFor('idle' as never))
      const keys = new Set(outside.calls.filter(({ step }) => step === `${key}.tool`).map(call => call.key))
      if (!handled || keys.size !== 1)
        findings.push(`promise 2: helpdesk/${key} has refunded ${keys.size} times`)
      const messages = await host.awaited(chatMessages<{ id: string; role: string }>(chat() as never))
      const found = messages.map(({ id, role }) => (id.startsWith('answer-') ? role : id)).join(' ')
      if (found !== EXPECTED) findings.push(`promise 1: helpdesk/${key} has the messages ${found}`)
      if (!JSON.stringify(messages).includes('I know: reply,laterReply'))
        findings.push(
          `promise 1: the model of helpdesk/${key} has not answered with the staff's replies in mind`,
        )
      await host.awaited(chat().cancel('the chat is closed'))
      return `the outside world recovers, and the refund of helpdesk/${key} waits for the staff while ${crashed}`
    },
  }
}
