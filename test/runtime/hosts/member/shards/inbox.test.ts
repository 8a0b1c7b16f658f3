/** A member checks each command of its stream, since any client may have published it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import type { Command } from '#actors/model/command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { checkCommand } from '#runtime/hosts/member/shards/inbox.ts'
import { defineMachine } from '#runtime/index.ts'

const bindings = new Bindings([defineMachine({ machine: createMachine({ id: 'house' }), version: '1' })])
const toChild: Command = { kind: 'message', commandId: 'c', target: 'house/h/door', event: { type: 'OPEN' } }

test("a command for a child may await any state, since only the parent's machine knows the child", () => {
  assert.equal(checkCommand(toChild, '["open", "#unlocked"]', bindings), undefined)
})

for (const until of ['[]', '["#"]', '[1]', '#'])
  test(`a command for a child is refused if it awaits ${until}`, async () => {
    assert.match(String(await checkCommand(toChild, until, bindings)), /^InvalidEventError: .*'until'/)
  })
