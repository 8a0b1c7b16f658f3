/** A workflow that fails if an attempt counts as lost. The charge of a payment whose name begins with `slow` waits for `respond`. */
import { activity, defineWorkflow } from '#runtime/index.ts'

type Options = Parameters<typeof activity<void, string>>[1]

export function payments(ofCharge: Options = { retry: { attempts: 1 } }) {
  const calls: string[] = []
  let respond = () => {}
  const response = new Promise<void>(resolve => {
    respond = resolve
  })
  const noted = (options: Options) =>
    activity<void, string>(async ({ activity: name, input, attempt }) => {
      calls.push(`${name} ${input} ${attempt}`)
      if (input.startsWith('slow')) await response
    }, options)
  const charge = noted(ofCharge)
  const payment = defineWorkflow({
    type: 'payment',
    version: '1',
    actors: { charge, mail: noted({ once: true }) },
    *run(steps, { name }: { name: string }) {
      yield* steps.charge(name)
      yield* steps.mail(name)
    },
  })
  return { payment, charge, calls, respond }
}

/** The calls of these payments if each is made once, sorted. */
export function callsOf(...names: readonly string[]): string[] {
  return names.flatMap(name => [`charge ${name} 1`, `mail ${name} 1`]).sort()
}
