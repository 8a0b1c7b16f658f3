/** The console as it is deployed: behind a proxy and an application's login, and on a cluster that loses a member. */
import assert from 'node:assert/strict'
import { request as forward, type IncomingMessage, type ServerResponse } from 'node:http'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { createRuntime } from '#runtime/index.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { isSettled, joinMember } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { pausedPayout, payout } from '#test/support/paused-payouts.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const MEMBER = new URL('../../support/console/member.ts', import.meta.url)

/** Passes a request on as nginx does by default: with the `Host` of the upstream, and with 502 if that fails. */
function proxy(url: string, request: IncomingMessage, response: ServerResponse): void {
  const { host: _, ...headers } = request.headers
  const upstream = forward(url, { method: request.method, headers }, reply => {
    response.writeHead(reply.statusCode!, reply.headers).flushHeaders()
    reply.on('error', () => response.destroy()).pipe(response)
  })
  upstream.on('error', () =>
    response.headersSent ? response.destroy() : response.writeHead(502).end('Bad Gateway'),
  )
  response.on('close', () => upstream.destroy())
  request.pipe(upstream)
}

async function chooseFailed(tab: Tab): Promise<void> {
  await tab.page.getByRole('radio', { name: /^Failed/ }).check()
  await tab.fill('Reason', 'the bank has none')
}

async function behindLogin(t: TestContext, { browser }: Fixture): Promise<void> {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using runtime = await createRuntime({
    actors: [payout],
    path,
    limits: testLimits,
    logger: listeningLogger(),
    authorize: ({ user }: IncomingMessage & { user?: string }) => user,
  })
  let session = 1
  const application = await serve(t, (request, response) => {
    const html = { 'content-type': 'text/html' }
    if (request.url === '/login' && request.method === 'GET')
      response.writeHead(200, html).end('<form method="post"><button>Sign in</button></form>')
    else if (request.url === '/login')
      response
        .writeHead(303, { 'set-cookie': `session=${session}; Path=/shop`, location: 'admin/console' })
        .end()
    else if (request.headers.cookie !== `session=${session}`)
      response.writeHead(303, { location: '/shop/login' }).end()
    else runtime.console(Object.assign(request, { user: 'ann' }), response)
  })
  const origin = await serve(t, (request, response) => {
    if (request.url!.startsWith('/shop/'))
      proxy(application + request.url!.slice('/shop'.length), request, response)
    else response.writeHead(404).end()
  })
  const actor = await pausedPayout(runtime, 'eu/p 1')
  await using context = await browser.newContext()
  const tab = await Tab.open(t, context, `${origin}/shop/admin/console`)
  const decide = async () => {
    await tab.shows('is paused until you settle it')
    await tab.click('Settle')
    await chooseFailed(tab)
  }
  await tab.click('Sign in')
  await tab.click('payout/eu/p 1')
  await decide()
  session++
  await tab.click('Settle')
  await tab.page.getByRole('dialog').getByText('You are signed out. Reload the page to sign in.').waitFor()
  await tab.click('Back')
  await tab.shows(/^Signed out$/)
  await tab.check('signed-out')
  await tab.page.reload()
  tab.clicks = 0
  // The browser keeps the fragment through the login, so the same actor is shown again.
  await tab.click('Sign in')
  await decide()
  await tab.click('Settle')
  await tab.shows('The call is settled.')
  await assert.rejects(actor.output(), /the bank has none/)
  await tab.click('Audit log')
  await tab.page.getByRole('row', { name: /ann.*settle.*the bank has none/ }).waitFor()
}

async function duringFailover(t: TestContext, { browser }: Fixture): Promise<void> {
  const { path, remove } = temporaryDirectory()
  const cluster = { servers: (await serverFor(t)).url, shards: 8 }
  const doomed = new ChildProgram(MEMBER, [JSON.stringify({ cluster, path: join(path, 'doomed') })])
  t.after(() => doomed.end('SIGKILL').then(remove))
  let upstream = `http://127.0.0.1:${await doomed.ready()}`
  const limits = { leaveMsMax: 100 }
  const own = { actors: [payout], cluster, limits, path: join(path, 'survivor'), logger: listeningLogger() }
  await using survivor = await joinMember(own)
  await until(() => (survivor.membership.members().length === 2 && isSettled(survivor)) || undefined)
  const actors = await Promise.all(Array.from({ length: 20 }, (_, at) => pausedPayout(survivor, `p-${at}`)))
  const origin = await serve(t, (request, response) => proxy(upstream + request.url, request, response))
  await using context = await browser.newContext()
  const tab = await Tab.open(t, context, `${origin}/#/problems?kind=paused`)
  await tab.click('Settle all')
  await chooseFailed(tab)
  // The member that serves the page dies after it has settled one call, and before its response has left.
  let killed: Promise<unknown> | undefined
  await tab.page.route(/\/settle\?/, async route => {
    killed ??= route.fetch().then(() => doomed.end('SIGKILL'))
    await killed
    await route.fallback()
  })
  await tab.click('Settle all')
  await tab.shows('No answer for 20 calls.')
  await tab.check('failover')

  // The proxy turns to the other member, which has yet to take over the shards of the dead one.
  upstream = await serve(t, survivor.console)
  await tab.click('Settle all')
  await tab.shows('20 calls settled.')
  assert.equal(await tab.page.getByText('changed nothing').count(), 0)
  for (const actor of actors) await assert.rejects(actor.output(), /the bank has none/)
  await tab.shows('No paused calls')
  await tab.shows(/^Live$/)
  const { records } = (await (await fetch(`${origin}/-/api/audit`)).json()) as {
    records: { operation: string }[]
  }
  assert.equal(records.filter(({ operation }) => operation === 'settle').length, 20)
}

export async function setupTasks(t: TestContext, fixture: Fixture): Promise<void> {
  if (fixture.isCluster) return
  await t.test("the console works behind a proxy's path prefix and a login that expires", test =>
    behindLogin(test, fixture),
  )
  await t.test("'Settle all' settles each call once while a cluster of two loses a member", test =>
    duringFailover(test, fixture),
  )
}
