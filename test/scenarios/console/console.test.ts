/**
 * The console in Chromium. All views share one browser and one running shop; each has its tasks in a module beside this
 * file. `PERDURE_CONSOLE=problems,cluster` runs only the parts of those names, and `cluster` only if it is named.
 */

import { after, type TestContext, test } from 'node:test'
import { type Fixture, startFixture } from '#test/support/console/fixture.js'
import { launchBrowser } from '#test/support/console/tab.js'
import { isSoak } from '#test/support/effort.js'
import { actorTasks } from './actor.js'
import { auditTasks } from './audit.js'
import { builtInTasks } from './built-ins.js'
import { connectionTasks } from './connection.js'
import { debtTasks } from './debts.js'
import { decisionTasks } from './decisions.js'
import { deferredTasks } from './deferred.js'
import { findTasks } from './find.js'
import { inferredTasks } from './inferred.js'
import { pastCallTasks } from './past-calls.js'
import { problemTasks } from './problems.js'
import { repairTasks } from './repairs.js'
import { selectionTasks } from './selection.js'
import { servingTasks } from './serving.js'
import { settleTasks } from './settle.js'
import { smallPageTasks } from './small-pages.js'
import { surroundingTasks } from './surroundings.js'
import { systemTasks } from './system.js'
import { typeTasks } from './types.js'
import { upgradeTasks } from './upgrade.js'
import { valueTasks } from './values.js'

/** On a cluster, each leaves out what `fixture.isCluster` makes no difference to. */
const PARTS: Record<string, (t: TestContext, fixture: Fixture) => Promise<void>> = {
  serving: servingTasks,
  problems: problemTasks,
  find: findTasks,

  actor: actorTasks,
  repairs: repairTasks,
  settle: settleTasks,
  decisions: decisionTasks,
  deferred: deferredTasks,
  debts: debtTasks,
  inferred: inferredTasks,
  pastCalls: pastCallTasks,
  upgrade: upgradeTasks,

  types: typeTasks,
  system: systemTasks,
  surroundings: surroundingTasks,

  audit: auditTasks,

  builtIns: builtInTasks,
  selection: selectionTasks,
  values: valueTasks,
  smallPages: smallPageTasks,
  connection: connectionTasks,
}

/**
 * Outside a soak, a cluster gets only these parts, which merge the answers of shards, change an actor and show the
 * members.
 */
const OF_CLUSTER = isSoak ? Object.keys(PARTS) : ['problems', 'actor', 'decisions', 'system']

const only = process.env.PERDURE_CONSOLE?.split(',')
const browser = await launchBrowser()
after(() => browser.close())

for (const isCluster of [false, true])
  if (!isCluster || (only?.includes('cluster') ?? true))
    test(isCluster ? 'the console of a cluster' : 'the console of an embedded runtime', async t => {
      const fixture = await startFixture(t, browser, isCluster)
      for (const [name, tasks] of Object.entries(PARTS))
        if (only?.includes(name) ?? (!isCluster || OF_CLUSTER.includes(name))) await tasks(t, fixture)
    })
