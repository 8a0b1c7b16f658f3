/** The buttons that take a value out of the page: to the clipboard, or a blob to a file. */
import { blobWith } from '../api/client.ts'
import { useAction } from '../api/queries.ts'
import { Button } from './controls.tsx'
import { toast } from './dialog.tsx'
import { ActionError } from './states.tsx'

/** How long a download's URL stays valid. The browser reads the blob only some time after the click. */
const DOWNLOAD_MS = 60_000

export function Copy({ what, text }: { what: string; text(): string }) {
  const copy = async () => {
    if (await isCopied(text())) toast('Copied.')
    else toast('The browser does not let this page copy.', 'danger')
  }
  return (
    <span class="copy">
      <Button isSmall variant="quiet" icon="copy" title={`Copy ${what}`} onClick={copy} />
    </span>
  )
}

async function isCopied(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    // A page without HTTPS has no `navigator.clipboard`.
    const fill = (event: ClipboardEvent) => {
      event.clipboardData?.setData('text/plain', text)
      event.preventDefault()
    }
    document.addEventListener('copy', fill)
    const isDone = document.execCommand('copy')
    document.removeEventListener('copy', fill)
    return isDone
  }
}

/** A button that downloads a stored blob. A plain link would not do, since the request needs the user's token. */
export function Download({ hash, name }: { hash: string; name: string }) {
  const download = useAction(async () => {
    const href = URL.createObjectURL(await blobWith(hash))
    Object.assign(document.createElement('a'), { href, download: name }).click()
    setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS)
  })
  return (
    <>
      <Button isSmall icon="download" isPending={download.isPending} onClick={() => download.run()}>
        Download
      </Button>
      <ActionError error={download.error} />
    </>
  )
}
