/** What surrounds every view: navigation, the state of the connection, the theme. */
import './layout.css'
import type { ComponentChildren } from 'preact'
import { useEffect, useErrorBoundary, useRef } from 'preact/hooks'
import { ApiError, isTemporary } from '../api/client.ts'
import { isConnected, useQuery } from '../api/queries.ts'
import { isLate, useCaller, useDescription, useIsReadOnly, useProblems } from '../api/runtime.ts'
import { href, navigate, path } from '../links.ts'
import { Badge, Button, type Tone } from '../ui/controls.tsx'
import { Overlays } from '../ui/dialog.tsx'
import { Icon, type IconName } from '../ui/icon.tsx'
import { isUtc, switchTheme, switchUtc } from '../ui/preferences.ts'
import { Failed, Notice } from '../ui/states.tsx'
import { useRefusedLinks, WithOwnType } from './own-types.tsx'
import { Account, SignIn } from './sign-in.tsx'

/**
 * The links of the navigation. `paths` matches the views for which a link is marked as current. Schedules and batches
 * are actors too, but their pages belong to their own sections and not to Find.
 */
const SECTIONS: readonly { label: string; icon: IconName; link: string; paths: RegExp }[] = [
  { label: 'Problems', icon: 'alert', link: href.problems(), paths: /^\/problems/ },
  {
    label: 'Find',
    icon: 'search',
    link: href.find(),
    paths: /^\/(find|actors(?!\/perdure:(schedule|batch)\/))/,
  },
  { label: 'Types', icon: 'chart', link: href.types(), paths: /^\/types/ },
  {
    label: 'Schedules',
    icon: 'clock',
    link: href.schedules(),
    paths: /^\/(schedules|actors\/perdure:schedule\/)/,
  },
  { label: 'Batches', icon: 'layers', link: href.batches(), paths: /^\/(batches|actors\/perdure:batch\/)/ },
  { label: 'System', icon: 'pulse', link: href.system(), paths: /^\/system/ },
  { label: 'Audit', icon: 'list', link: href.audit(), paths: /^\/audit/ },
]

export function Layout({ children }: { children: ComponentChildren }) {
  const main = useRef<HTMLElement>(null)
  const isReadOnly = useIsReadOnly()
  const { error } = useCaller()
  const refused = useRefusedLinks()
  const isSignedOut = error instanceof ApiError && error.status === 401
  // The keyboard and screen readers continue at the top of a new view.
  useEffect(() => {
    scrollTo(0, 0)
    if (!main.current!.contains(document.activeElement)) main.current!.focus({ preventScroll: true })
  }, [path.value])
  return (
    <div class="layout">
      <header class="sidebar">
        <a class="brand" href="#/">
          <Icon name="logo" />
          Perdure
        </a>
        <nav aria-label="Views">
          {SECTIONS.filter(({ link }) => !refused.includes(link)).map(({ label, icon, link, paths }) => (
            <a key={label} href={link} aria-current={paths.test(path.value) ? 'page' : undefined}>
              <Icon name={icon} />
              {label}
              {link === href.problems() && <ProblemCount />}
            </a>
          ))}
        </nav>
        <Account />
        <div class="sidebar-status">
          <Connection isSignedOut={isSignedOut} />
          <Button
            variant="quiet"
            isSmall
            title="Switch between local times and exact times in UTC"
            onClick={switchUtc}
          >
            {isUtc.value ? 'UTC' : 'Local'}
          </Button>
          <Button
            variant="quiet"
            isSmall
            icon="theme"
            aria-label="Switch between dark and light"
            onClick={switchTheme}
          />
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        {(!isConnected.value || isLate.value) && (
          <div class="connection-notice">
            <Notice tone="danger">
              {isConnected.value
                ? 'The server is not responding. What you see may be out of date.'
                : 'The server cannot be reached. The page continues as soon as it is back.'}
            </Notice>
          </div>
        )}
        {isConnected.value && isReadOnly && (
          <Notice tone="neutral">
            No runtime is running on this data directory. Start one to make changes.
          </Notice>
        )}
        {!isSignedOut && <PauseNotice />}
        {isSignedOut ? (
          <SignIn />
        ) : (
          <Guarded key={path.value}>
            <WithOwnType>{children}</WithOwnType>
          </Guarded>
        )}
      </main>
      <Overlays />
    </div>
  )
}

function Connection({ isSignedOut }: { isSignedOut: boolean }) {
  const { error, isLoaded } = useDescription()
  const isReadOnly = useIsReadOnly()
  const shown = (tone: Tone, text: string) => (
    <span class="connection" data-tone={tone}>
      {text}
    </span>
  )
  if (!isConnected.value) return shown('danger', 'Disconnected')
  if (isLate.value) return shown('danger', 'No response')
  if (isSignedOut) return shown('neutral', 'Signed out')
  // The server responds, but its runtime or cluster does not.
  if (isTemporary(error)) return shown('danger', 'Unavailable')
  if (!isLoaded && error === undefined) return shown('neutral', 'Connecting')
  return isReadOnly ? shown('neutral', 'Read-only') : shown('success', 'Live')
}

function PauseNotice() {
  const paused = useQuery('stats', {}).data?.paused
  if (paused === undefined) return null
  return (
    <Notice tone="warning">
      The runtime is paused{paused.reason && ` (${paused.reason})`}. No activity, timer, schedule or consumer
      begins until <code>perdure resume</code>.
    </Notice>
  )
}

function ProblemCount() {
  const { problems = [], queues = [] } = useProblems().data ?? {}
  const count = [...problems, ...queues].reduce((sum, item) => sum + item.count, 0)
  if (count === 0) return null
  // The badge is red only if some actor needs more than its next retry. Queues without a worker do not make it red.
  const tone = problems.every(({ kind }) => kind === 'retrying') ? 'warning' : 'danger'
  return <Badge tone={tone}>{count.toLocaleString('en-US', { notation: 'compact' })}</Badge>
}

// `/` leads to the search box from every view.
addEventListener('keydown', event => {
  const isTyping = (event.target as Element).closest('input, select, textarea, dialog') !== null
  if (event.key !== '/' || isTyping || event.ctrlKey || event.metaKey) return
  event.preventDefault()
  if (path.value === '/find') document.getElementById('search')?.focus()
  else navigate(href.find())
})

/** Shows the error of a view that throws, so that the navigation keeps working. */
function Guarded({ children }: { children: ComponentChildren }) {
  const [error, reset] = useErrorBoundary(thrown => reportError(thrown))
  return error === undefined ? children : <Failed title="This view has failed" error={error} retry={reset} />
}
