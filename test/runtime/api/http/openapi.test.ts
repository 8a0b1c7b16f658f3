import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Validator } from '@seriousme/openapi-schema-validator'
import { verbNames, verbOf } from '#actors/contract/contract.ts'
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import { HttpFixture } from '#test/support/http-fixture.ts'

suite('the OpenAPI document', () => {
  test('is valid, and describes every enabled route and the types of this runtime', async () => {
    await using fixture = await HttpFixture.open()
    const { body, headers } = await fixture.ask('/openapi.json')
    assert.equal(headers.get('content-type'), 'application/json; charset=utf-8')
    const result = await new Validator().validate(structuredClone(body))
    assert.deepEqual(result.errors ?? [], [])
    assert.equal(result.valid, true)
    const paths = body.paths as Record<string, Record<string, { operationId: string }>>
    const described = Object.values(paths).flatMap(path => Object.values(path).map(one => one.operationId))
    const open = verbNames.filter(name => verbOf(name).http.open === undefined)
    assert.deepEqual(described.sort(), [...open, 'getBlob', 'putBlob'].sort())
    const text = JSON.stringify(body)
    assert.match(text, /"sendReply":/)
    assert.match(text, /"enum":\["parcel","strict"\]/)
    assert.match(text, /"enum":\["by","odd","fails"\]/)
  })

  test('has no dangling references', async () => {
    await using fixture = await HttpFixture.open()
    const { body } = await fixture.ask('/openapi.json')
    const refs = [...JSON.stringify(body).matchAll(/"\$ref":"#\/components\/(\w+)\/(\w+)"/g)]
    assert.ok(refs.length > 20)
    const components = body.components as Record<string, Record<string, unknown>>
    for (const [, kind, name] of refs) assert.ok(components[kind!]?.[name!] !== undefined, `${kind}/${name}`)
  })

  test('has schemas that match the fields of actual replies', async () => {
    await using fixture = await HttpFixture.open()
    const { body } = await fixture.ask('/openapi.json')
    const { schemas } = body.components as {
      schemas: Record<string, { properties: object; required: string[] }>
    }
    await sendUnawaited(fixture.rt.engine, 'strict/s', { type: 'ADD', n: -1 })
    const [letter] = (await fixture.ask('/dead-letters')).body.deadLetters as { id: string }[]
    const answers: Record<string, Record<string, unknown>> = {
      describeReply: (await fixture.ask('/')).body,
      statsReply: (await fixture.ask('/stats')).body,
      startReply: (await fixture.ask('/actors/parcel/p/start', { body: { input: { to: 'x' } } })).body,
      askReply: (await fixture.ask('/actors/strict/s/ask', { body: { type: 'ADD', n: 1 } })).body,
      sendReply: (await fixture.ask('/actors/parcel/p/send', { body: { type: 'WEIGH', grams: 1 } })).body,
      terminateReply: (await fixture.ask('/actors/strict/s/terminate', { body: { reason: 'x' } })).body,
      selectReply: (await fixture.ask('/actors/parcel/p/select/by')).body,
      getReply: (await fixture.ask('/actors/strict/s')).body,
      historyReply: (await fixture.ask('/actors/strict/s/history')).body,
      publishedReply: (await fixture.ask('/actors/parcel/p/published')).body,
      listReply: (await fixture.ask('/actors')).body,
      countReply: (await fixture.ask('/actors/count')).body,
      deadLettersReply: (await fixture.ask('/dead-letters')).body,
      deadLetterReply: (await fixture.ask(`/dead-letters/${letter!.id}`)).body,
      dropDeadLetterReply: (await fixture.ask(`/dead-letters/${letter!.id}/drop`, { method: 'POST' })).body,
      Failure: (await fixture.ask('/nowhere')).body,
    }
    const check = (name: string, answer: object) => {
      const { properties, required = [] } = schemas[name]!
      const found = Object.keys(answer)
      assert.deepEqual(
        [name, found.filter(field => !(field in properties)), required.filter(field => !(field in answer))],
        [name, [], []],
      )
    }
    for (const [name, answer] of Object.entries(answers)) {
      assert.equal(answer.ok, name !== 'Failure', name)
      check(name, answer)
    }
    check('ActorView', answers.getReply!.actor as object)
    check('Entry', (answers.historyReply!.entries as object[])[0]!)
    check('PublishedView', (answers.publishedReply!.events as object[])[0]!)
    check('ListedView', (answers.listReply!.actors as object[])[0]!)
    check('DeadLetterView', answers.deadLetterReply!.deadLetter as object)
    check('TypeView', (answers.describeReply!.types as object[])[0]!)
  })
})
