/** Which view each path shows. All views are loaded with the page, so that each opens while the server restarts. */
import { useEffect } from 'preact/hooks'
import { Route, Router, Switch } from 'wouter-preact'
import { useProblems } from './api/runtime.ts'
import { href, navigate, parameters, path } from './links.ts'
import { Empty, Loading } from './ui/states.tsx'
import { decoded } from './ui/text.tsx'
import { View } from './ui/view.tsx'
import { ActorView } from './views/actor/actor.tsx'
import { AuditView } from './views/audit/audit.tsx'
import { BatchesView, BatchView } from './views/batches/batches.tsx'
import { FindView } from './views/find/find.tsx'
import { ProblemsView } from './views/problems/problems.tsx'
import { SchedulesView, ScheduleView } from './views/schedules/schedules.tsx'
import { SystemView } from './views/system/system.tsx'
import { TypeView } from './views/types/type.tsx'
import { TypesView } from './views/types/types.tsx'

export function Routes() {
  return (
    <Router hook={useLocation}>
      <Switch>
        <Route path="/" component={Home} />
        <Route path="/problems" component={ProblemsView} />
        <Route path="/find" component={FindView} />

        <Route path="/actors/*">{({ '*': address }) => <Actor key={address} address={address!} />}</Route>

        <Route path="/types" component={TypesView} />
        <Route path="/types/:type">{({ type }) => <TypeView key={type} type={decoded(type)} />}</Route>
        <Route path="/schedules" component={SchedulesView} />
        <Route path="/batches" component={BatchesView} />
        <Route path="/system" component={SystemView} />

        <Route path="/audit" component={AuditView} />

        <Route>
          <View title="Not found">
            <Empty title="The console has no view at this link">
              <a href={href.find()}>Find an actor</a> by its key or its attributes.
            </Empty>
          </View>
        </Route>
      </Switch>
    </Router>
  )
}

/**
 * Shows an actor. A schedule or a batch is an actor too, but has a view of its own unless the link asks for its
 * history.
 */
function Actor({ address }: { address: string }) {
  const kind = /^perdure:(schedule|batch)\/[^/]+$/.exec(address)?.[1]
  if (kind === undefined || parameters.value.has('history')) return <ActorView address={address} />
  return kind === 'schedule' ? <ScheduleView address={address} /> : <BatchView address={address} />
}

/** Leads to Problems if there are any, or if that is not known; otherwise to Find. */
function Home() {
  const { data, error } = useProblems()
  useEffect(() => {
    if (data !== undefined || error !== undefined)
      navigate(data?.problems.length === 0 && !data.queues ? href.find() : href.problems(), { replace: true })
  }, [data, error])
  return <Loading />
}

/**
 * Gives the router the current path. The router decodes the path once, so each `%` is escaped here to keep the route's
 * parameters as they are in the link.
 */
function useLocation(): [string, (to: string) => void] {
  return [path.value.replaceAll('%', '%25'), to => navigate(`#${to}`)]
}
