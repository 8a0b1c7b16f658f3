/**
 * The programs that generated actors follow. Each node has a name such as `a.3`, which says what business step it stands for: the
 * third of actor `a`. Inputs carry that name, so the outside world can tell calls apart without trusting their keys.
 */
import type { Random } from '#test/simulation/random.ts'

export type RootType = 'order' | 'shipment' | 'wallet' | 'account'
/** Whose code follows a program: a root's, or that of the workflow that is used as a child and as a linked actor. */
type Follower = 'order' | 'shipment' | 'part' | 'leaf'

export type Kind = keyof typeof KINDS

export interface Node {
  readonly kind: Kind
  readonly name: string
  /** What it encloses. The nodes of `all` and `children` run side by side, the others in turn. */
  readonly body: readonly Node[]
}

interface Use {
  readonly weight: number
  readonly by: readonly Follower[]
  /** Who follows its body, if it has one. */
  readonly encloses?: Follower | 'same'
}

const WORKFLOWS = ['order', 'part', 'leaf'] as const
const ANY = [...WORKFLOWS, 'shipment'] as const

const KINDS = {
  /** A call of the gateway. */
  pay: { weight: 10, by: ANY },
  /** The same by an activity with `once`, without a key. */
  payOnce: { weight: 1, by: WORKFLOWS },
  /** The same by an inline step. */
  step: { weight: 3, by: WORKFLOWS },
  /** The same with the default retries. */
  patientStep: { weight: 2, by: WORKFLOWS },
  /** The same with a result that cannot be stored, which only a bug reads. */
  unstorable: { weight: 1.5, by: WORKFLOWS },
  /** Adds a refund with `undo`, and then charges. */
  charge: { weight: 4, by: WORKFLOWS },
  /** The same within a `saga`, which then follows the body. */
  saga: { weight: 3, by: WORKFLOWS, encloses: 'same' },
  /** Such a saga that throws at its end. The code around it goes on. */
  givenUp: { weight: 2, by: WORKFLOWS, encloses: 'same' },
  /** Such a saga that loses a race. */
  tooLate: { weight: 1, by: WORKFLOWS, encloses: 'same' },
  /** A call with a blob in its input. */
  file: { weight: 0.5, by: ['order'] },
  /** A call for each of `ITEMS`, by `each`. */
  each: { weight: 3, by: ANY },
  /** A call for each of a list in the code, with a wait after each. Deploys change this code. */
  payout: { weight: 3, by: WORKFLOWS },
  /** A message to the account. */
  send: { weight: 2, by: ANY },
  /** The same by `send` of its reference, in `assign`. */
  sendByRef: { weight: 2, by: ['shipment'] },
  /** The same by `asks`. */
  ask: { weight: 1, by: WORKFLOWS },
  /** A custom action. */
  action: { weight: 3, by: ['shipment'] },
  /** Sleeps until a date. */
  until: { weight: 1.5, by: WORKFLOWS },
  /** A call of the gateway that the teller makes, by `calls`. The teller rejects it if that fails. */
  call: { weight: 3, by: WORKFLOWS },
  /** A call of the gateway by the tool of an agent. */
  agent: { weight: 2, by: ['order'] },
  /** Waits for a client's event where it can have one, and sleeps elsewhere. */
  wait: { weight: 6, by: ANY },
  /** Waits until a date for one of some events, and leaves the others in the mailbox. */
  choose: { weight: 3, by: ['order'] },
  /** Takes an item from the stock, and gives it back in a `finally` block. */
  hold: { weight: 3, by: WORKFLOWS, encloses: 'same' },
  /** The same after a `wait`, but it takes the item in a `shield`, and enters the `try` block with the result. */
  rent: { weight: 3, by: WORKFLOWS, encloses: 'same' },
  /** A task pays for each event of a client and replies, while nothing waits for that task. */
  handler: { weight: 3, by: ['order'] },
  /** Fills the workflow's record. */
  fill: { weight: 1, by: WORKFLOWS },
  all: { weight: 3, by: WORKFLOWS, encloses: 'same' },
  /** Runs its first node as a task, beside the others. */
  task: { weight: 1.5, by: WORKFLOWS, encloses: 'same' },
  child: { weight: 4, by: ['order', 'shipment', 'part'], encloses: 'leaf' },
  /** A child for each node, by `each`. */
  children: { weight: 1.5, by: ['order'], encloses: 'leaf' },
  /** A child that is a machine. */
  machine: { weight: 2, by: ['order'], encloses: 'shipment' },
  /** An independent actor, by `starts`. */
  linked: { weight: 2, by: ['order', 'shipment'], encloses: 'part' },
} as const satisfies Record<string, Use>

export const ITEMS = ['x', 'y', 'z']
export const PARTNERS = ['bob', 'cy']
/** The sagas that never return. */
export const UNDONE: readonly Kind[] = ['givenUp', 'tooLate']
const DEPTH_MAX = 3

/** @param favored other weights for some kinds */
export function drawProgram(
  random: Random,
  type: 'order' | 'shipment',
  key: string,
  favored: Partial<Record<Kind, number>> = {},
): Node[] {
  let count = 0
  function draw(follower: Follower, depth: number, length: number): Node[] {
    const usable = Object.entries<Use>(KINDS).filter(
      ([, { by, encloses }]) => by.includes(follower) && (!encloses || depth < DEPTH_MAX),
    )
    const weights = Object.fromEntries(
      usable.map(([kind, { weight }]) => [kind, favored[kind as Kind] ?? weight]),
    )
    return Array.from({ length }, () => {
      const kind = random.weighted<Kind>(weights)
      const name = `${key}.${++count}`
      const { encloses }: Use = KINDS[kind]
      const inner = encloses === 'same' ? follower : encloses
      const least = kind === 'all' || kind === 'task' ? 2 : 1
      return { kind, name, body: inner ? draw(inner, depth + 1, random.between(least, 2)) : [] }
    })
  }
  return draw(type, 1, random.between(2, 4))
}

/** @param closed the kinds whose bodies are left out */
export function nodesOf(program: readonly Node[], closed: readonly Kind[] = []): Node[] {
  return program.flatMap(node => [node, ...(closed.includes(node.kind) ? [] : nodesOf(node.body, closed))])
}

/** The business steps for which a program calls the outside world. */
export function stepsOf(program: readonly Node[]): string[] {
  return nodesOf(program).flatMap(({ kind, name }) => {
    if (kind === 'each') return ITEMS.map(item => `${name}.${item}`)
    if (kind === 'payout') return PARTNERS.map(partner => `${name}.${partner}`)
    if (kind === 'agent') return [`${name}.tool`, `${name}.model`]
    if (kind === 'hold' || kind === 'rent') return [`${name}.take`, `${name}.giveBack`]
    if (['charge', 'saga', ...UNDONE].includes(kind)) return [`${name}.charge`, `${name}.refund`]
    return ['pay', 'payOnce', 'step', 'patientStep', 'unstorable', 'file', 'call', 'handler'].includes(kind)
      ? [name]
      : []
  })
}

/** Whether a step is the named one, or belongs to the named node or actor. */
export function isPartOf(step: string, name: string): boolean {
  return step === name || step.startsWith(`${name}.`)
}

export function textOf(program: readonly Node[]): string {
  return program
    .map(({ kind, name, body }) =>
      body.length > 0 ? `${kind} ${name} { ${textOf(body)} }` : `${kind} ${name}`,
    )
    .join('; ')
}

/** The programs that have one node less: it is dropped, or replaced by its body. */
export function* smallerPrograms(program: readonly Node[], isMachine: boolean): Generator<Node[]> {
  for (const [index, node] of program.entries()) {
    yield program.toSpliced(index, 1)
    // A machine cannot follow all nodes of a workflow.
    if (node.body.length > 0 && !isMachine) yield program.toSpliced(index, 1, ...node.body)
    for (const body of smallerPrograms(node.body, node.kind === 'machine'))
      yield program.with(index, { ...node, body })
  }
}
