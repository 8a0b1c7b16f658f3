/** Calls in doubt: what is known about one, and the dialogs that close one or all of a problem. */
import { callsOf } from '#actors/contract/decide-each.ts'
import type { ProblemMember } from '#actors/contract/problems.ts'
import { typeOf } from '#actors/model/address.ts'
import { command } from '../../api/commands.ts'
import { membersWithin } from '../../api/members.ts'
import { useLoaded } from '../../api/queries.ts'
import { useProblems } from '../../api/runtime.ts'
import { Button } from '../../ui/controls.tsx'
import { ActionButton, confirm } from '../../ui/dialog.tsx'
import { addressText, plural, Text } from '../../ui/text.tsx'
import { Json } from '../../ui/values.tsx'
import { KEEP_OPEN, oneByOne, type ProblemScope, readMembers, Targets } from '../bulk.tsx'

/** Loads the calls in doubt of an actor and its children, each with its activity. `limit` applies to each problem. */
export function useCallsInDoubt(
  address: string,
  limit: number,
): readonly (ProblemMember & { readonly activity: string })[] {
  const type = typeOf(address)
  const problems = (useProblems().data?.problems ?? []).filter(
    problem => problem.kind === 'inDoubt' && problem.type === type,
  )
  const load = async (signal: AbortSignal) => {
    const pages = problems.map(async problem => {
      const members = await membersWithin(address, problem, limit, signal)
      return members.map(member => ({ ...member, activity: problem.activity ?? '' }))
    })
    return (await Promise.all(pages)).flat()
  }
  return useLoaded(['inDoubt', address, limit, problems.map(({ id }) => id)], load).data ?? []
}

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
      run: reason => command('closeCall', { ...callsOf([member])[0]!, reason }),
      done: 'The call is closed.',
    })
  return (
    <Button isSmall verb="closeCall" onClick={ask}>
      Review
    </Button>
  )
}

export function CloseAll(scope: ProblemScope) {
  const { type, activity } = scope.problem
  const ask = async () => {
    const members = await readMembers(scope)
    const closeEach = oneByOne(callsOf(members), `${plural(members.length, 'call')} closed.`, 'call')
    const succeeded = members.filter(({ inDoubt }) => inDoubt?.hasSucceeded).length
    confirm({
      title: `Close ${plural(members.length, 'call')} in doubt?`,
      body: (
        <>
          <p>
            <Text>{`These calls of ${type} › ${activity}`}</Text> leave the list, and nothing is undone.{' '}
            {succeeded > 0 && <strong>{plural(succeeded, 'call has', 'calls have')} succeeded.</strong>}{' '}
            {KEEP_OPEN}
          </p>
          <Targets targets={members} noteOn={member => `· ${outcomeText(member)}`} />
        </>
      ),
      action: 'Close all',
      isDangerous: true,
      reason: 'required',
      run: reason => closeEach(target => command('closeCall', { ...target, reason })),
    })
  }
  return (
    <ActionButton verb="closeCall" run={ask}>
      Close all
    </ActionButton>
  )
}
