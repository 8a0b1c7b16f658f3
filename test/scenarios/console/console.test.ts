/**
 * The console in Chromium. All views share one browser and one running shop; each has its tasks in a module beside this
 * file. `PERDURE_CONSOLE=problems,cluster` runs only the parts of those names, and `cluster` only if it is named.
 */

import { after, type TestContext, test } from 'node:test'
import { type Fixture, startFixture } from '#test/support/console/fixture.ts'
import { launchBrowser } from '#test/support/console/tab.ts'
import { isSoak } from '#test/support/effort.ts'
import { actorTasks } from './actor.ts'
import { auditTasks } from './audit.ts'
import { builtInTasks } from './built-ins.ts'
import { connectionTasks } from './connection.ts'
import { debtTasks } from './debts.ts'
import { decisionTasks } from './decisions.ts'
import { deferredTasks } from './deferred.ts'
import { findTasks } from './find.ts'
import { inferredTasks } from './inferred.ts'
import { longActionTasks } from './long-actions.ts'
import { pastCallTasks } from './past-calls.ts'
import { problemTasks } from './problems.ts'
import { repairTasks } from './repairs.ts'
import { reportTasks } from './reports.ts'
import { selectionTasks } from './selection.ts'
import { servingTasks } from './serving.ts'
import { settleTasks } from './settle.ts'
import { setupTasks } from './setups.ts'
import { smallPageTasks } from './small-pages.ts'
import { surroundingTasks } from './surroundings.ts'
import { systemTasks } from './system.ts'
import { typeTasks } from './types.ts'
import { upgradeTasks } from './upgrade.ts'
import { valueTasks } from './values.ts'

/** On a cluster, each leaves out what `fixture.isCluster` makes no difference to. */
const PARTS: Record<string, (t: TestContext, fixture: Fixture) => Promise<void>> = {
  serving: servingTasks,
  problems: problemTasks,
  find: findTasks,

  actor: actorTasks,
  repairs: repairTasks,
  settle: settleTasks,
  decisions: decisionTasks,
  reports: reportTasks,
  longActions: longActionTasks,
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
  setups: setupTasks,
}

/**
 * Outside a soak, a cluster gets only these parts, which merge the answers of shards, change an actor and show the
 * members.
 */
const OF_CLUSTER = isSoak ? Object.keys(PARTS) : ['problems', 'actor', 'decisions', 'reports', 'system']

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
