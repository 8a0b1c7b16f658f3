/** An order that a customer can cancel during its charge, and the list of calls in doubt as HTTP serves it. */
import { type AnyActorLogic, setup } from 'xstate'
import type { ProblemMember, ProblemView } from '#actors/contract/problems.ts'
import { type AnyDefinition, type Client, defineMachine } from '#runtime/index.ts'

/** The charge gets the input of the order. */
export function cancelableOrder(charge: AnyActorLogic, options: object = {}): AnyDefinition {
  const machine = setup({ actors: { charge } }).createMachine({
    id: 'order',
    context: ({ input }) => ({ input }),
    initial: 'charging',
    states: {
      charging: {
        invoke: {
          src: 'charge',
          input: ({ context }: { context: object }) => Object(context).input,
          onDone: 'paid',
        },
        on: { CANCEL: 'canceled' },
      },
      paid: { type: 'final' },
      canceled: { type: 'final' },
    },
  })
  return defineMachine({ version: '1', machine, ...options })
}

export async function callsInDoubt(client: Pick<Client, 'fetch'>): Promise<ProblemMember[]> {
  const get = async <Body>(route: string) =>
    (await (await client.fetch(new Request(`http://localhost${route}`))).json()) as Body
  const { problems } = await get<{ problems: ProblemView[] }>('/problems')
  const members: ProblemMember[] = []
  for (const { id } of problems.filter(({ kind }) => kind === 'inDoubt'))
    members.push(...(await get<{ members: ProblemMember[] }>(`/problems/${id}/members`)).members)
  return members
}
