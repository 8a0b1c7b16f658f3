/** Asks for a token when the server does not know the caller, and shows who is signed in. */
import { useState } from 'preact/hooks'
import { ApiError, callerWith } from '../api/client.ts'
import { useAction } from '../api/queries.ts'
import { useCaller } from '../api/runtime.ts'
import { setToken, token } from '../api/session.ts'
import { Button } from '../ui/controls.tsx'
import { ActionError } from '../ui/states.tsx'
import { Text } from '../ui/text.tsx'
import { Card, View } from '../ui/view.tsx'

export function SignIn() {
  const [secret, setSecret] = useState('')
  const signIn = useAction(async () => {
    const given = secret.trim()
    const invalid = new Error('This token is not valid. Enter only its secret, without name and role.')
    if (!/^[!-~]+$/.test(given)) throw invalid
    const { roles } = await callerWith(given).catch(error => {
      throw error instanceof ApiError && error.status === 401 ? invalid : error
    })
    if (!roles.includes('view')) throw new Error("This token lacks the role 'view', which the console needs.")
    setToken(given)
  })
  const submit = (event: Event) => {
    event.preventDefault()
    void signIn.run()
  }
  return (
    <div class="sign-in">
      <View
        title="Sign in"
        description="If your application has its own login, sign in there. This page then continues."
      >
        <Card>
          <form class="stack" onSubmit={submit}>
            <label class="field">
              Token
              <input
                type="password"
                required
                autoComplete="current-password"
                value={secret}
                onInput={event => setSecret(event.currentTarget.value)}
              />
            </label>
            <ActionError error={signIn.error} />
            <Button type="submit" variant="primary" isPending={signIn.isPending}>
              Sign in
            </Button>
          </form>
        </Card>
      </View>
    </div>
  )
}

export function Account() {
  const { data, error } = useCaller()
  if (data?.caller === undefined || error !== undefined) return null
  // Reloading drops all data that the token has fetched.
  const signOut = () => {
    setToken(undefined)
    location.reload()
  }
  return (
    <div class="account">
      <span class="account-name">
        <strong>
          <Text>{data.caller}</Text>
        </strong>
        <span class="muted small">{data.roles.join(', ')}</span>
      </span>
      {token.value !== undefined && (
        <Button variant="quiet" isSmall onClick={signOut}>
          Sign out
        </Button>
      )}
    </div>
  )
}
