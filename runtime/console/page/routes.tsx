/** Which view each path shows. A view's code is loaded when it is first shown. */
import type { FunctionComponent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Route, Router, Switch } from 'wouter-preact'
import { useProblems } from './api/runtime.js'
import { href, navigate, path } from './links.js'
import { Empty, Failed, Loading } from './ui/states.js'
import { decoded } from './ui/text.js'
import { View } from './ui/view.js'

const Actor = lazy(async () => (await import('./views/actor/actor.js')).ActorView)
const Find = lazy(async () => (await import('./views/find/find.js')).FindView)
const Problems = lazy(async () => (await import('./views/problems/problems.js')).ProblemsView)
const Audit = lazy(async () => (await import('./views/audit/audit.js')).AuditView)

const Types = lazy(async () => (await import('./views/types/types.js')).TypesView)
const Type = lazy(async () => (await import('./views/types/type.js')).TypeView)
const System = lazy(async () => (await import('./views/system/system.js')).SystemView)

export function Routes() {
  return (
    <Router hook={useLocation}>
      <Switch>
        <Route path="/" component={Home} />
        <Route path="/problems" component={Problems} />
        <Route path="/find" component={Find} />

        <Route path="/actors/*">{({ '*': address }) => <Actor key={address} address={address!} />}</Route>

        <Route path="/types" component={Types} />
        <Route path="/types/:type">{({ type }) => <Type key={type} type={decoded(type)} />}</Route>
        <Route path="/system" component={System} />

        <Route path="/audit" component={Audit} />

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

/** Leads to Problems if there are any, or if that is not known; otherwise to Find. */
function Home() {
  const { data, error } = useProblems()
  useEffect(() => {
    if (data !== undefined || error !== undefined)
      navigate(data?.problems.length === 0 ? href.find() : href.problems(), { replace: true })
  }, [data, error])
  return <Loading />
}

/** The router decodes the path once, and parameters must stay as they are in the link. */
function useLocation(): [string, (to: string) => void] {
  return [path.value.replaceAll('%', '%25'), to => navigate(`#${to}`)]
}

function lazy<Props extends object>(load: () => Promise<FunctionComponent<Props>>): FunctionComponent<Props> {
  let Loaded: FunctionComponent<Props> | undefined
  return props => {
    const [outcome, setOutcome] = useState<{ error?: unknown }>()
    useEffect(() => {
      if (Loaded !== undefined) return
      load().then(
        view => {
          Loaded = view
          setOutcome({})
        },
        error => setOutcome({ error }),
      )
    }, [])
    if (Loaded !== undefined) return <Loaded {...props} />
    if (outcome?.error === undefined) return <Loading />
    return <Failed title="This view cannot be loaded" error={outcome.error} retry={() => location.reload()} />
  }
}
