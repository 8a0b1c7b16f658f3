/** The rows for events that their actor does not take at once: those that wait, and those that nobody expects. */
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import { desk, extraOf, tab } from './actors.ts'
import { type Group, times } from './survey.ts'

const ACTORS = 4

/** The size is the number of events that wait in one actor, which can defer at most 256. */
export const waits: Group = {
  name: 'waits',
  size: 25,
  async run(survey, size) {
    const { runtime } = survey
    const [taken, events] = ['an event that is taken', ACTORS * size]
    const deskOf = (name: string, n: number) => runtime.actor(desk, `${name}-${n % ACTORS}`)
    const tabOf = (n: number) => runtime.actor(tab, `t-${n % ACTORS}`)
    const perEvent = (name: string, count: number, work: (n: number) => Promise<unknown>) =>
      survey.measure(name, events, () => times(count, work), name === taken ? undefined : taken)
    await perEvent(taken, events, n => deskOf('ready', n).send(extraOf(n)))
    await times(ACTORS, n => deskOf('busy', n).send({ type: 'PAUSE' }))
    await perEvent('an event that is deferred', events, n => deskOf('busy', n).send(extraOf(n)))
    await perEvent('the delivery of a deferred event', ACTORS, async n => {
      await deskOf('busy', n).send({ type: 'RESUME' })
      await deskOf('busy', n).waitFor(({ context }) => context.count === size)
    })
    await perEvent('an event with a delay', events, n =>
      deskOf('later', n).send(extraOf(n), { delayMs: '1d' }),
    )
    await perEvent('an event beside delayed ones', events, n => deskOf('later', n).send(extraOf(n)))
    await times(ACTORS, n => tabOf(n).start())
    await perEvent('an event into a mailbox', events, n => tabOf(n).send(extraOf(n)))
    await perEvent('the receipt from a mailbox', ACTORS, n => tabOf(n).send({ type: 'RESUME' }))
  },
}

export const unexpected: Group = {
  name: 'unexpected',
  size: 200,
  async run(survey, size) {
    const { runtime } = survey
    const taken = 'an event that is taken'
    const deskOf = (n: number) => runtime.actor(desk, `d-${n % 200}`)
    const sendExtras = () => times(size, n => sendUnawaited(runtime, deskOf(n).id, extraOf(n)))
    const sendToAll = (type: 'CLOSE' | 'RESUME') => times(200, n => deskOf(n).send({ type }))
    await sendToAll('CLOSE')
    await survey.measure('an event that becomes a letter', size, sendExtras, taken)
    const problem = await survey.problem('deadLetter')
    const perLetter = (name: string, ...args: string[]) =>
      survey.measure(`perdure ${name}, for each letter`, size, () => survey.command(...args), taken)
    await perLetter('problems show', 'problems', 'show', problem, '--json')
    const ids = await Array.fromAsync(runtime.deadLetters.list(), ({ id }) => id)
    const retryInVain = () => times(size, n => runtime.deadLetters.retry(ids[n]!).catch(() => {}))
    await survey.measure('a retry that has no effect', size, retryInVain, taken)
    await sendToAll('RESUME')
    await perLetter('problems retry', 'problems', 'retry', await survey.problem('deadLetter'))
    await survey.measure(taken, size, sendExtras)
    const mail = () => times(size, n => deskOf(n).send({ type: 'MAIL' }))
    await survey.measure('an event whose action throws', size, mail, taken)
  },
}
