/** Calls in doubt: what is known about one, and the dialogs that close one or all of a problem. */
import type { ProblemMember, ProblemView } from '#actors/contract/problems.js'
import { pagesOfCalls, settleAll } from '#actors/contract/settle-problem.js'
import { call } from '../../api/client.js'
import { Button } from '../../ui/controls.js'
import { confirm, toast } from '../../ui/dialog.js'
import { addressText, plural, Text } from '../../ui/text.js'
import { Json } from '../../ui/values.js'

/** Shows what an operator needs to find the call at its service. */
export function CallFacts({ member: { inDoubt } }: { member: ProblemMember }) {
  if (inDoubt === undefined) return null
  const { call, hasSucceeded: _, lookupAt: __, ...facts } = inDoubt
  return <Json value={{ call, ...facts }} />
}

export function outcomeText({ inDoubt }: ProblemMember): string {
  if (inDoubt?.hasSucceeded) return 'Succeeded'
  return inDoubt?.lookupAt === undefined ? 'Unknown' : 'Awaits its lookup'
}

export function CloseCall({ member }: { member: ProblemMember }) {
  const { address, inDoubt } = member
  const ask = () =>
    confirm({
      title: `Close this call of ${addressText(address)}?`,
      body: (
        <>
          <p>
            {inDoubt?.hasSucceeded
              ? 'The call has succeeded.'
              : 'Check at its service whether it has taken effect.'}{' '}
            Closing it undoes nothing, and the actor is not told.
          </p>
          <CallFacts member={member} />
        </>
      ),
      action: 'Close call',
      reason: 'required',
      run: reason => call('closeCall', { address, call: inDoubt!.call, reason }),
      done: 'The call is closed.',
    })
  return (
    <Button isSmall verb="closeCall" onClick={ask}>
      Review
    </Button>
  )
}

export function CloseAll({ problem: { id, type, activity, count } }: { problem: ProblemView }) {
  const ask = () =>
    confirm({
      title: `Close ${plural(count, 'call')} in doubt?`,
      body: (
        <p>
          <Text>{`All of ${type} › ${activity}`}</Text> leave this list, and nothing is undone. Keep this page
          open meanwhile.
        </p>
      ),
      action: 'Close all',
      isDangerous: true,
      reason: 'required',
      async run(reason) {
        const pages = pagesOfCalls(id, page => call('problemMembers', { ...page, type }))
        const { settled } = await settleAll(pages, name => call('closeCall', { ...name, reason }))
        toast(`${plural(settled, 'call')} closed.`)
      },
    })
  return (
    <Button verb="closeCall" onClick={ask}>
      Close all
    </Button>
  )
}
