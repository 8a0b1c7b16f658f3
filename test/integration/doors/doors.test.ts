/** The same requests, through every door of an embedded runtime and of a member, get the same answers and lead to the same states. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { verbNames, verbOf } from '#actors/contract/contract.ts'
import { ROLES } from '#actors/contract/schema.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { isSoak } from '#test/support/effort.ts'
import { until } from '#test/support/until.ts'
import { type Case, casesOf, type Fields } from './cases.ts'
import { type Answer, type Door, openDoors } from './doors.ts'
import { ADD, prepare, stateOf } from './subjects.ts'

/** The differences that are left, by their reasons. A pattern matches `verb case, by door: answer instead of answer`. */
const EXCEPTIONS: Readonly<Record<string, RegExp>> = {
  "in a cluster a dead letter's id names its shard, so one of another form is invalid instead of unknown":
    /^\w*eadLetters? (id|after)=.*, by member.*expected a dead letter id/,
  'a process that passes a stream on has sent its status before it learns of an error':
    /^(changes|events|eventLog) .*: ok instead of (NotFound \(unknown actor type|InvalidEvent \(the event log)/,
  'handles leave the types of options to the compiler, while the socket makes text of them and parses that':
    /^\w+ ((id|commandId)=7|(compact|drop|wait)="x"|call=" "|(atSeq|after)=(-1|1.5)), by [^:]+ handle:/,
}

/** Fields that depend on the time or the host. A client and an owner word the same refusal differently. */
const VARYING =
  /^(at|\w+At|since|until|from|to|now|position|incarnation|durability|commandId|digest|stack|keySeed|keyHashes|worker|message|sentence|trace|machine|_nodes)$/
const CASES_AT_ONCE = 8

/** Outside a soak, only every second of the cases that vary a field's value. */
const isTried = ({ isValid, isSentTwice, role }: Case, index: number) =>
  isSoak || isValid || isSentTwice || role !== undefined || index % 2 === 0

const doors: Door[] = []
const closers: (() => Promise<void>)[] = []
before(async () => {
  const server = await startNatsServer()
  closers.push(() => server.stop())
  for (const servers of [undefined, server.url]) {
    const opened = await openDoors(servers)
    doors.push(...opened.doors)
    closers.unshift(opened.close)
  }
})
after(async () => {
  for (const close of closers) await close()
})

for (const verb of verbNames.filter(name => verbOf(name).http.open === undefined))
  test(`every door gives the same answers to '${verb}'`, async () => {
    const cases = [...casesOf(verb)].filter(isTried).values()
    const differences: string[] = []
    const { isRead, input } = verbOf(verb)
    // A request that changes a whole runtime would disturb the others.
    const length = isRead || 'address' in input.properties ? CASES_AT_ONCE : 1
    await Promise.all(
      Array.from({ length }, async () => {
        for (const one of cases) differences.push(...(await differencesIn(one)))
      }),
    )
    assert.ok(differences.length === 0, differences.join('\n'))
  })

test('the poll for the reply to a call does not reach a later actor with the same key', async () => {
  for (const [index, { host, request, name }] of doors.filter(({ kind }) => kind !== 'handle').entries()) {
    const address = await prepare(host, `reused${index}`, 'active')
    const call = { address, event: ADD, id: 'pay' }
    await request('send', { ...call, isCall: true })
    assert.equal(Object((await request('call', { ...call, isRepeat: true })).value).reply, 1, name)
    await request('erase', { address })
    await prepare(host, `reused${index}`, 'active')
    assert.equal((await request('call', { ...call, isRepeat: true })).code, 'NotFound', name)
    assert.deepEqual((await stateOf(host, address))?.context, { sum: 0 }, name)
  }
})

test("a large file in an agent's message is stored as a blob", async () => {
  const file = { type: 'file', mediaType: 'image/png', url: `data:image/png;base64,${'A'.repeat(1_500_000)}` }
  const event = { type: 'MESSAGE', message: { id: 'm', role: 'user', parts: [file] } }
  for (const [index, { request, name }] of doors.filter(({ kind }) => kind !== 'handle').entries())
    assert.equal(summary(await request('ask', { address: `chat/c${index}`, event, start: {} })), 'ok', name)
})

interface Result {
  readonly door: Door
  readonly address: string | undefined
  readonly answer: Answer
}

async function differencesIn(one: Case): Promise<string[]> {
  const { verb, role, subject } = one
  const isOpen = ({ kind, has }: Door) =>
    has(verb) && (kind === 'http' || (!role && (kind === 'socket' || (subject && subject !== 'unknown'))))
  const results = await Promise.all(doors.filter(isOpen).map(door => through(door, one)))
  if (verb === 'pause') for (const { door } of results) await door.host.runtime.resume()
  const lines = await Promise.all(
    results.map(async result => {
      const model = results.find(({ door }) => door.kind === result.door.kind)!
      // Kinds differ in the form of their answers, and in which malformed requests they can express.
      const difference =
        wrongAnswer(one, result) ??
        answerDifference(result, model) ??
        (await stateDifference(one, result, isSameForAllKinds(one) ? results[0]! : model))
      return difference === undefined ? [] : `${verb} ${one.label}, by ${result.door.name}: ${difference}`
    }),
  )
  return lines.flat().filter(line => !Object.values(EXCEPTIONS).some(pattern => pattern.test(line)))
}

/** A handle's `send` always has `holdIfFailed`. */
function isSameForAllKinds({ isValid, verb, subject }: Case): boolean {
  return isValid === true && !(verb === 'send' && subject === 'failed')
}

let actors = 0
const readActors = new Map<string, Promise<string>>()

/** Each request that may change its actor has one of its own. */
function addressFor({ host, name }: Door, { verb, subject }: Case): Promise<string> | undefined {
  if (subject === undefined) return undefined
  const fresh = () => prepare(host, `key${++actors}`, subject)
  if (verbOf(verb).role !== 'view') return fresh()
  const id = `${name} ${subject}`
  if (!readActors.has(id)) readActors.set(id, fresh())
  return readActors.get(id)
}

async function through(door: Door, one: Case): Promise<Result> {
  const { verb, role } = one
  const address = await addressFor(door, one)
  const input: Record<string, unknown> = { ...one.input, ...(address && { address }) }
  if (typeof input.key === 'string' && address) input.key = input.key.replace('KEY', address.split('/')[1]!)
  if (door.kind === 'http' && !role && (one.isValid || (isSoak && !door.name.includes('client'))))
    await assertOthersRefused(door, one, input)
  if (one.isSentTwice) await door.request(verb, input, role)
  return { door, address, answer: await door.request(verb, input, role) }
}

async function assertOthersRefused(door: Door, { verb, label }: Case, input: Fields): Promise<void> {
  for (const role of ['nobody', ...ROLES.filter(role => role !== verbOf(verb).role)]) {
    const { status } = await door.request(verb, input, role)
    // Without a status, the request cannot be written. With 404 its path has no route.
    if (status === undefined || (status === 404 && label.endsWith('=""'))) return
    assert.equal(status, role === 'nobody' ? 401 : 403, `${verb} ${label} as ${role}, by ${door.name}`)
  }
}

/** What is wrong even if all doors agree on it. */
function wrongAnswer({ verb, input }: Case, { door, answer }: Result): string | undefined {
  const { status, code, value } = answer
  if (status === 500 || code === 'Timeout') return summary(answer)
  if (code === undefined && /^\$/.test(Object(input.event).type)) return 'a reserved event is accepted'
  const { properties } = verbOf(verb).response
  if (door.kind !== 'socket' || properties === undefined) return undefined
  const unknown = Object.keys(value ?? {}).filter(name => !(name in properties))
  return unknown.length === 0 ? undefined : `undocumented ${unknown.join(', ')}`
}

function summary({ code, retryable, message }: Answer): string {
  return code === undefined ? 'ok' : `${code}${retryable ? ', retryable' : ''} (${message?.slice(0, 100)})`
}

function answerDifference({ answer, address }: Result, { answer: model }: Result): string | undefined {
  if (answer.code !== model.code || answer.retryable !== model.retryable || answer.status !== model.status)
    return `${summary(answer)} instead of ${summary(model)}`
  // The contents of an answer about a whole runtime depend on that runtime.
  return address && firstDifference('answer', comparable(answer.value), comparable(model.value))
}

/** Attempts and cleanups go on after the answer, so the states must become equal. */
async function stateDifference({ verb }: Case, result: Result, model: Result): Promise<string | undefined> {
  if (result.address === undefined || result === model || verbOf(verb).role === 'view') return undefined
  const read = async ({ door, address }: Result) => comparable(await stateOf(door.host, address!))
  let difference: string | undefined = 'the state cannot be read'
  await until(async () => {
    difference = firstDifference('state', await read(result), await read(model))
    return difference === undefined || undefined
  }).catch(() => {})
  return difference
}

function comparable(value: unknown): unknown {
  const text = JSON.stringify(value ?? null, function (this: Fields, name, field) {
    const isCommandId = name === 'id' && 'duplicate' in this
    return VARYING.test(name) || isCommandId || this[name] instanceof Uint8Array ? undefined : field
  })
  // Once a call has been settled with `newKey`, its `seen` ends in a random number.
  const withoutNewKeys = text.replace(/("seen":"\d+\.\w+)\.\d+"/g, '$1"')
  return JSON.parse(
    withoutNewKeys.replace(/key\d+|[\da-f]{8}-[\da-f-]{27}|task\.\d+|\d+\.\d{12,}\.\d{12,}/g, 'ID'),
  )
}

function firstDifference(path: string, found: unknown, expected: unknown): string | undefined {
  if (isDeepStrictEqual(found, expected)) return undefined
  if (found instanceof Object && expected instanceof Object)
    for (const name of Object.keys({ ...found, ...expected })) {
      const inner = firstDifference(`${path}.${name}`, Reflect.get(found, name), Reflect.get(expected, name))
      if (inner !== undefined) return inner
    }
  return `${path} is ${JSON.stringify(found)?.slice(0, 100)} instead of ${JSON.stringify(expected)?.slice(0, 100)}`
}
