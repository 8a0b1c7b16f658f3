/** A button that sends a request, and shows its error. */
import { type MouseEvent, useState } from 'react'

interface ActionProps {
  label: string
  isQuiet?: boolean
  run(): Promise<unknown>
}

export function Action({ label, isQuiet, run }: ActionProps) {
  const [{ isBusy, error }, setState] = useState<{ isBusy?: true; error?: Error }>({})
  function click({ detail: clickCount }: MouseEvent) {
    // The request may be done before the second click of a double click.
    if (clickCount > 1) return
    setState({ isBusy: true })
    run().then(
      () => setState({}),
      error => setState({ error }),
    )
  }
  return (
    <>
      <button type="button" className={isQuiet ? 'quiet' : undefined} disabled={isBusy} onClick={click}>
        {label}
      </button>
      {error && <p role="alert">{sentenceFor(error)}</p>}
    </>
  )
}

/** Its message is meant for a customer. The messages of the server and of Perdure's client are meant for developers. */
class Explained extends Error {}

const SENTENCES: Record<number, string> = {
  401: 'This browser has lost the shop’s cookie. Please reload the page.',
  409: 'This order has changed meanwhile, so nothing was done.',
}
const TRY_AGAIN = 'That did not work. It is safe to try again.'

const sentenceFor = (error: Error) => (error instanceof Explained ? error.message : TRY_AGAIN)

export async function request(method: string, path: string, body?: object) {
  const response = await fetch(path, { method, body: JSON.stringify(body) }).catch(() => {
    throw new Explained('The server did not respond. It is safe to try again.')
  })
  if (!response.ok) throw new Explained(SENTENCES[response.status] ?? TRY_AGAIN)
  return await response.json()
}
