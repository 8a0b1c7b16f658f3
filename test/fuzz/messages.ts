/** Fuzzes what other programs send: values, messages of the wire protocol, and HTTP bodies. */
import assert from 'node:assert/strict'
import { assign, createMachine } from 'xstate'
import { decode, decodeReceived, encode, toReplyJson } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import { verbNames, verbOf } from '#actors/contract/contract.ts'
import { PerdureError, UnserialisableError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { readSentCommands } from '#cluster/inbox/stream-inbox.ts'
import { PUBLIC_VERBS, readRequest } from '#cluster/service/read-request.ts'
import { packCommands, unpackCommands } from '#cluster/wire/command-message.ts'
import { HEADER, headerFields, JSON_TYPE, MSGPACK_TYPE } from '#cluster/wire/header.ts'
import { readCommand, type StoredMessage } from '#cluster/wire/read-command.ts'
import { readReply } from '#cluster/wire/reply.ts'
import { TAGGED_JSON } from '#runtime/api/http/paths.ts'
import { defineMachine } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { type Dice, json, messagePack, mutated, plainValue, taggedJson, text } from './inputs.ts'

/** Returns whether the input was decoded. @throws if it was neither decoded nor refused in the proper way */
export type Target = (dice: Dice) => boolean | Promise<boolean>

/** What is decoded can be stored and shown, unless encoding refuses it. */
export const values: Target = dice => {
  const bytes = messagePack(dice)
  let value: unknown
  try {
    value = decodeReceived(bytes)
  } catch {
    return false
  }
  try {
    assert.equal(digest(decode(encode(value))), digest(value))
    toReplyJson(value)
    return true
  } catch (error) {
    if (error instanceof UnserialisableError) return false
    throw error
  }
}

const asEvent = (value: unknown) => ({ type: 'SET', value })
const deps = { name: 'perdure', identity: 'fuzz', limits }

function bodyOf(dice: Dice, around: (value: unknown) => unknown): { type: string; body: Uint8Array } {
  if (dice.oneIn(3)) return { type: JSON_TYPE, body: json(dice, around) }
  return { type: MSGPACK_TYPE, body: messagePack(dice, around) }
}

function messageOf(dice: Dice): { headers: [string, string[]][]; body: Uint8Array } {
  const { type, body } = bodyOf(dice, asEvent)
  const names = [...Object.values(HEADER), 'Perdure-Timeout', 'Perdure-After', 'Perdure-Limit']
  const headers = dice.list(2, (): [string, string[]] => [dice.pick(names), [text(dice).toWellFormed()]])
  if (dice.oneIn(8)) headers.push([HEADER.start, [Buffer.from(messagePack(dice)).toString('base64url')]])
  return { headers: [...headers, [HEADER.contentType, [type]]], body }
}

/** A refused command is stored too, as a dead letter. */
function isAccepted(message: Pick<StoredMessage, 'fields' | 'body'>, key: string): boolean {
  const subject = `perdure.shard.0.box.${key}`
  const { command, refusal } = readCommand({ ...message, subject, sequence: 1 }, deps)
  encode(command)
  return refusal === undefined
}

export const commands: Target = dice => {
  const { headers, body } = messageOf(dice)
  return isAccepted({ fields: headerFields(headers), body }, dice.oneIn(10) ? text(dice) : 'a')
}

export const commandGroups: Target = dice => {
  const items = dice.list(4, () => {
    const { headers, body } = messageOf(dice)
    return { key: 'a', head: headers.map(([name, value]) => `${name}:${value}\n`).join(''), body }
  })
  const read = unpackCommands(mutated(dice, packCommands(items)))
  return read?.map(one => isAccepted(one, one.key)).includes(true) ?? false
}

export const requests: Target = dice => {
  const verb = dice.pick(PUBLIC_VERBS)
  const subject = `perdure.${verb}.${dice.oneIn(5) ? Buffer.from(json(dice)).toString('base64url') : 'box.a'}`
  try {
    readRequest({ verb, subject, ...messageOf(dice) }, deps)
    return true
  } catch (error) {
    if (error instanceof PerdureError) return false
    throw error
  }
}

export const sentCommands: Target = dice => {
  const around = (value: unknown) => [
    { kind: 'message', commandId: 'c', target: 'box/a', event: asEvent(value) },
  ]
  return 'commands' in readSentCommands(messagePack(dice, around))
}

export const replies: Target = dice => {
  const head = messagePack(dice, value => [dice.below(3), value, 1, 1, '1', 0, 2, 'active', [], { value }])
  const frame = Buffer.concat([Buffer.alloc(4), head])
  frame.writeUInt32LE(head.length)
  return readReply(dice.oneIn(4) ? mutated(dice, frame) : frame).ok
}

const box = defineMachine({
  type: 'box',
  version: '1',
  create: () => undefined,
  machine: createMachine({
    context: { value: undefined as unknown },
    on: { SET: { actions: assign({ value: ({ event }) => event.value }) } },
  }),
})

/** Verbs that wait would need the clock to advance. */
const withBody = verbNames
  .map(verbOf)
  .filter(({ http, waits, isLong }) => http.body && !http.open && !waits && !isLong)

export async function openHttp(): Promise<{ target: Target; close(): Promise<void> }> {
  const runtime = await engineFixture([box])
  const target: Target = async dice => {
    const { http } = dice.oneIn(2) ? verbOf('send') : dice.pick(withBody)
    const fields = http.body?.fields ?? []
    const withFields = (value: unknown) =>
      Object.fromEntries(fields.map(name => [name, dice.oneIn(2) ? value : plainValue(dice, 1)]))
    const around = fields.includes('event') ? asEvent : withFields
    const { type, body } = dice.oneIn(4)
      ? { type: TAGGED_JSON, body: taggedJson(dice, around) }
      : bodyOf(dice, around)
    const path = http.path.replace(/:(\w+)/g, (_, name) => (name === 'type' ? 'box' : `k${dice.below(9)}`))
    const init = { method: http.method, headers: { 'content-type': type }, body: Buffer.from(body) }
    const response = await runtime.fetch(new Request(`http://localhost${path}`, init))
    const reply = await response.text()
    assert.ok(
      response.status < 500 || reply.includes('is quarantined'),
      `${path}: ${response.status} ${reply}`,
    )
    return response.ok
  }
  return { target, close: () => runtime.stop() }
}
