/** The programs of `examples/agents`, each killed with SIGKILL in the middle and started again. Calls are counted at the model server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { hangs, startModelServer, status } from '#examples/agents/model-server.ts'
import { roleOf, scriptedAnswer } from '#examples/agents/scripted-answers.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { GoalService } from '#test/support/goal-service.ts'
import { until } from '#test/support/until.ts'

const root = mkdtempSync(join(tmpdir(), 'perdure-examples-'))
after(() => rmSync(root, { recursive: true, force: true, maxRetries: 20 }))
// Many processes load the same modules. They start faster from the published bundle.
const USE_BUNDLE = `import { registerHooks } from 'node:module'
registerHooks({ resolve: (name, context, next) =>
  next(name, /^perdure\\b/.test(name) ? { ...context, parentURL: ${JSON.stringify(new URL('../../package.json', import.meta.url))} } : context) })`
const execArgv = ['--import', `data:text/javascript,${encodeURIComponent(USE_BUNDLE)}`]

// With the real manual, any edit of a page could change what the examples find.
const MANUAL_PATH = join(root, 'manual')
mkdirSync(join(MANUAL_PATH, 'guides'), { recursive: true })
for (const [page, text] of Object.entries({
  queues: '# Queues\n\nWorkers run the jobs.\n\n## Rates\n\nA queue has no schedule.\n',
  schedules:
    '# Schedules\n\nThey start actors.\n\n## Downtime\n\nBackfill the missed ticks of a cron pattern.\n',
  timers: '# Timers\n\nNone is missed.\n',
}))
  writeFileSync(join(MANUAL_PATH, 'guides', `${page}.md`), text)

/**
 * @param at the call of the model, `<role> <number>`, or the line of output at which the first run is killed. The second run answers that line with yes.
 * @returns the output of the second run, and the calls of both by role.
 */
async function killed(name: string, at: string): Promise<{ lines: string[]; calls: Record<string, number> }> {
  const calls: Record<string, number> = {}
  await using server = await startModelServer(request => {
    const role = roleOf(request)
    calls[role] = (calls[role] ?? 0) + 1
    if (`${role} ${calls[role]}` !== at) return scriptedAnswer(request)
    void first.end()
    return hangs
  })
  const program = new URL(`../../examples/agents/${name}.ts`, import.meta.url)
  const start = () =>
    new ChildProgram(program, ['--data', join(root, name), '--model-url', server.url], {
      execArgv,
      env: { MANUAL_PATH },
    })
  const first: ChildProgram = start()
  first.output.on('line', line => line === at && first.end())
  assert.equal(await first.ended(), 'SIGKILL')
  const second = start()
  const lines: string[] = []
  second.output.on('line', line => (line === at ? second.process.stdin!.write('y\n') : lines.push(line)))
  await once(second.output, 'close')
  assert.equal(await second.ended(), 0)
  return { lines, calls }
}

test('retrieval answers from the best section, and does not search again', async () => {
  const { lines, calls } = await killed('retrieval', 'librarian 2')
  assert.deepEqual(lines, ['See guides/schedules.md: Downtime.'])
  assert.deepEqual(calls, { librarian: 3 })
})

test('retrieval takes a folder and a question, and another question in the same directory', async () => {
  await using server = await startModelServer(scriptedAnswer)
  const program = new URL('../../examples/agents/retrieval.ts', import.meta.url)
  const args = ['--data', join(root, 'questions'), '--model-url', server.url, join(MANUAL_PATH, 'guides')]
  for (const [question, answer] of [
    ['Who runs jobs?', 'See queues.md: Queues.'],
    ['zebras', 'I have found nothing.'],
  ] as const) {
    const child = new ChildProgram(program, [...args, question], { execArgv })
    const lines: string[] = []
    child.output.on('line', line => lines.push(line))
    await once(child.output, 'close')
    assert.deepEqual([await child.ended(), lines.at(-1)], [0, answer])
  }
})

test('research keeps the reports that its sub-agents made with MCP tools', async () => {
  const { lines, calls } = await killed('research', 'editor 2')
  assert.match(
    lines.join('\n'),
    /^Schedules: They start actors\.\nQueues: Workers run the jobs\.\n\(120 tokens/,
  )
  assert.deepEqual(calls, { editor: 3, 'manual reader': 6 })
})

test('the clerk changes a paid order, and is not offered to cancel a shipped one', async () => {
  const { lines, calls } = await killed('clerk', 'clerk 2')
  assert.deepEqual(lines.slice(-2), [
    'assistant: Too late. I can only offer: RETURN',
    'The order is shipped, to 5 Mill Lane',
  ])
  assert.deepEqual([lines.length, calls], [5, { clerk: 4 }])
})

test("MODEL chooses a provider's own package", async () => {
  await using server = await startModelServer([hangs])
  const env = {
    MODEL: 'anthropic:claude-sonnet-4-5',
    ANTHROPIC_BASE_URL: server.url,
    ANTHROPIC_API_KEY: 'none',
  }
  const program = new URL('../../examples/agents/retrieval.ts', import.meta.url)
  const child = new ChildProgram(program, ['--data', join(root, 'native')], { execArgv, env })
  const { path, body } = await until(() => server.requests[0]).finally(() => child.end())
  assert.deepEqual([path, body.model], ['/messages', 'claude-sonnet-4-5'])
})

test('a risky change still waits for its approval after a kill', async () => {
  assert.deepEqual(await killed('human-in-the-loop', 'Delete the old backups: approve? [y/N]'), {
    lines: ['Runbook for: Restart the cache', 'Runbook for: Delete the old backups'],
    calls: { 'risk assessor': 2, operator: 2 },
  })
})

test('the support machine keeps its approval and a deferred message through a kill', async () => {
  const { lines, calls } = await killed('support/main', 'Refund 8000 cents for o-1? [y/N]')
  assert.deepEqual(lines.slice(2), [
    'agent: The order is refunded.',
    'agent: I am glad to help with any order.',
  ])
  assert.deepEqual(calls, { 'support agent': 4 })
})

test('the members of a team are not asked again', async () => {
  assert.deepEqual(await killed('team', 'coordinator 1'), {
    lines: ['Three competitors sell tea online. Shipping is the largest cost. Start in one city.'],
    calls: { researcher: 1, analyst: 1, planner: 1, coordinator: 2 },
  })
})

test('the router keeps its choice', async () => {
  assert.deepEqual(await killed('router', 'billing desk 1'), {
    lines: ['billing: The second charge will be refunded.', 'technical: Please update the app.'],
    calls: { router: 2, 'billing desk': 2, 'technical desk': 1 },
  })
})

test('the adaptive loop continues in its round', async () => {
  assert.deepEqual(await killed('adaptive-loop', 'copywriter 3'), {
    lines: ['Accepted after 3 rounds: Good tea, every day.'],
    calls: { copywriter: 4 },
  })
})

test('trading buys once, and only at a low risk and with enough cash', async () => {
  const { lines, calls } = await killed('trading', 'risk manager 2')
  assert.deepEqual(
    lines.filter(line => !line.includes('best price')),
    [
      'trade/ACME-10 bought 10',
      'trade/MOON-10 skipped: risk 1',
      'trade/ACME-500 failed: insufficient funds',
      'Cash: 9000',
    ],
  )
  assert.deepEqual(calls, { 'risk manager': 4 })
})

test('the event bus neither loses nor duplicates an event', async () => {
  const { lines } = await killed('event-bus', 'reviewer 3')
  assert.deepEqual(
    lines,
    ['black tea', 'green tea', 'oolong'].map(topic => `Approved: Summary of ${topic}`),
  )
})

test('the event store replays a session with its rollback', async () => {
  assert.deepEqual(await killed('event-store', 'travel agent 3'), {
    lines: [
      'No plan',
      'Planned: Rome',
      'Planned: Rome + by plane',
      'Back to: Planned: Rome',
      'Planned: Rome + by train',
    ],
    calls: { 'travel agent': 4 },
  })
})

const GOALS = [
  ['research', {}, /schedules\.md/],
  ['code', { code: 'let = = 1' }, /Unexpected token/],
  ['analysis', { values: [1, 2, 6] }, /"mean":3/],
  ['document', { markdown: '# Tea\nis good' }, /\["# Tea"\]/],
] as const

test('the goal service', async t => {
  const calls = { first: 0, second: 0, endless: 0, aborted: 0 }
  await using server = await startModelServer(request => {
    const prompt = request.messages[1]!.content!
    if (prompt.startsWith('refused')) return status(401, {}, 'wrong key')
    if (prompt.startsWith('endless'))
      return response => response.on('close', () => calls.aborted++) && calls.endless++
    if (request.messages.length === 2) calls.first++
    else if (++calls.second <= GOALS.length) return hangs
    return scriptedAnswer(request)
  })
  await using service = new GoalService(join(root, 'service'), server.url, { MANUAL_PATH })
  const execute = (id: string, more: object = {}) =>
    service.request('execute-goal', { goal_id: id, description: id, agent_type: 'code', ...more })
  const result = (id: string) =>
    until(() => service.request(`goals/${id}/result`).then(reply => (reply.code === 200 ? reply : undefined)))

  await t.test('completes goals of each type after a kill, without repeating recorded calls', async () => {
    for (const [type, parameters] of GOALS)
      assert.deepEqual(await execute(type, { agent_type: type, description: 'cron backfill', parameters }), {
        code: 202,
        workflow_id: type,
        status: 'running',
      })
    await until(() => calls.second === GOALS.length || undefined)
    assert.deepEqual((await service.request('goals/code')).progress, {
      stage: 'executing',
      step: 'model',
      tokens: 15,
    })
    await service.crash()
    for (const [type, , expected] of GOALS) {
      assert.match((await result(type)).result!, expected)
      assert.match(
        JSON.parse(readFileSync(join(root, 'service/goals', type, 'result.json'), 'utf8')).result,
        expected,
      )
    }
    assert.deepEqual([calls.first, calls.second], [4, 8])
    const steps = (await service.request('goals/code/history')).history!.map(({ step }) => step)
    assert.deepEqual([steps[0], steps.at(-2)], ['prepare', 'store'])
  })

  await t.test('cancels a running goal with its model call, and leaves a finished goal alone', async () => {
    await execute('endless')
    await until(() => calls.endless || undefined)
    assert.equal((await service.request('goals/endless/cancel', {})).status, 'cancelled')
    await until(() => calls.aborted || undefined)
    assert.equal((await service.request('goals/code/cancel', {})).status, 'completed')
  })

  await t.test('reports failures, repetitions and bad requests', async () => {
    await execute('refused')
    assert.match((await result('refused')).error!, /wrong key/)
    assert.equal((await execute('refused')).status, 'failed')
    assert.equal((await execute('refused', { description: 'another' })).code, 409)
    assert.equal((await execute('a/b')).code, 400)
    assert.match((await execute('x', { agent_type: 'poet' })).error!, /agent_type/)
    assert.equal((await service.request('goals/unknown')).code, 404)
  })
})
