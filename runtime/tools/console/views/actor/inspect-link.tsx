/** The way from an actor to Stately's inspector. */
import { rootOf } from '#actors/model/address.ts'
import { useDescription } from '../../api/runtime.ts'
import { Icon } from '../../ui/icon.tsx'

const LOOPBACK = ['localhost', '127.0.0.1', '[::1]']
const ANY_ADDRESS = ['0.0.0.0', '[::]']

/**
 * A link to the actor in Stately's inspector. There is none if the runtime serves no inspector, or serves it only on
 * the loopback address of another machine.
 */
export function InspectLink({ address }: { address: string }) {
  const inspectUrl = useDescription().data?.inspectUrl
  if (inspectUrl === undefined) return null
  const url = new URL(`stately?${new URLSearchParams({ actor: rootOf(address) })}`, inspectUrl)
  if (LOOPBACK.includes(url.hostname) && !LOOPBACK.includes(location.hostname)) return null
  // An inspector that listens on all addresses is reached under the host name of this page.
  if (ANY_ADDRESS.includes(url.hostname)) url.hostname = location.hostname
  return (
    <a class="button" href={url.href} target="_blank" rel="noreferrer">
      <Icon name="external" />
      Stately
    </a>
  )
}
