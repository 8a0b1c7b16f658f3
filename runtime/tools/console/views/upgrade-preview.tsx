/** What an upgrade would do, shown before it is confirmed: to one actor, and to the first actors of a batch. */

import type { Signal } from '@preact/signals'
import type { Target } from '#actors/contract/decide-each.ts'
import type { UpgradePreview } from '#actors/contract/upgrade.ts'
import { countedNoteText, mergedNotes, notesOfActor, noteText } from '#actors/model/upgrade-note.ts'
import { call } from '../api/client.ts'
import { useLoaded, useQuery } from '../api/queries.ts'
import { Loaded, messageOf, Notice } from '../ui/states.tsx'
import { formatCount, plural, Text } from '../ui/text.tsx'
import { Debts } from './debts.tsx'

const SAMPLE_ACTORS = 50
const EVERY_MS = 10_000

export function UpgradeOfActor({ address, rerun }: { address: string; rerun: Signal<boolean> }) {
  return (
    <Loaded query={useQuery('previewUpgrade', { address }, { everyMs: EVERY_MS })}>
      {preview => (
        <>
          <p>
            The actor moves from version <Text>{preview.from}</Text> to <Text>{preview.to}</Text>
            {preview.by === 'replay'
              ? '. Its recorded steps are replayed under the new code, and none runs again.'
              : ", by that version's migrate function."}
          </p>
          <Repeats previews={[preview]} />
          <Notes lines={preview.notes?.map(noteText) ?? []} />
          {preview.by !== 'replay' && <Debts address={address} keeps={['event']} />}
          {preview.by !== 'replay' && <Rerun rerun={rerun} />}
          {preview.problem !== undefined && (
            <Notice tone={preview.status === 'busy' ? 'neutral' : 'danger'}>
              <Text lines>{messageOf(preview.problem)}</Text>
            </Notice>
          )}
        </>
      )}
    </Loaded>
  )
}

export function UpgradeOfBatch({ targets, rerun }: { targets: readonly Target[]; rerun: Signal<boolean> }) {
  const sample = targets.slice(0, SAMPLE_ACTORS).map(({ address }) => address)
  const load = (signal: AbortSignal) =>
    Promise.all(sample.map(async id => ({ ...(await call('previewUpgrade', { address: id }, signal)), id })))
  return (
    <Loaded query={useLoaded(['upgrade', sample], load, { everyMs: EVERY_MS })}>
      {previews => {
        const having = (status: UpgradePreview['status']) =>
          previews.filter(preview => preview.status === status)
        const [failed] = having('failed')
        return (
          <>
            <p>
              Tried on{' '}
              {sample.length < targets.length ? `the first ${formatCount(previews.length)}` : 'all of them'}:{' '}
              {having('ready').length} ready, {having('busy').length} busy, {having('failed').length} would
              fail, {having('current').length} on the newest version.
            </p>
            <Repeats previews={previews} />
            {previews.some(({ by }) => by === 'migrate') && <Rerun rerun={rerun} />}
            <Notes
              lines={mergedNotes(previews.flatMap(({ id, notes }) => notesOfActor(id, notes))).map(
                countedNoteText,
              )}
            />
            {failed && (
              <Notice tone="danger">
                <Text lines>{messageOf(failed.problem)}</Text>
              </Notice>
            )}
          </>
        )
      }}
    </Loaded>
  )
}

/** Without this choice, an upgrade that could repeat a call or drop a compensation is refused. */
function Rerun({ rerun }: { rerun: Signal<boolean> }) {
  const choose = (event: { readonly currentTarget: HTMLInputElement }) => {
    rerun.value = event.currentTarget.checked
  }
  return (
    <div class="consent">
      <label>
        <input type="checkbox" checked={rerun.value} onChange={choose} />
        Allow calls to run again, and compensations to be dropped
      </label>
    </div>
  )
}

/** Warns of the timers, delayed events and inputs that would be out of step with the new version. */
function Notes({ lines }: { lines: readonly string[] }) {
  if (lines.length === 0) return null
  return (
    <Notice tone="warning">
      <div class="stack">
        {lines.map(line => (
          <p key={line}>
            After the upgrade, <Text>{line}</Text>.
          </p>
        ))}
      </div>
    </Notice>
  )
}

/**
 * Warns of the activities that an upgrade would run again: `repeats` are those that surely would, and `mayRepeat` those
 * for which that is not known yet.
 */
function Repeats({ previews }: { previews: readonly UpgradePreview[] }) {
  const lines = (field: 'repeats' | 'mayRepeat', verb: string) => {
    const names = previews.flatMap(preview => preview[field])
    return [...new Set(names)].map(name => (
      <p key={`${field} ${name}`}>
        <strong>
          <Text>{name}</Text>
        </strong>{' '}
        {verb} run again
        {previews.length > 1 &&
          ` in ${plural(names.filter(candidate => candidate === name).length, 'actor')}`}
        .
      </p>
    ))
  }
  const all = [...lines('repeats', 'has finished, and would'), ...lines('mayRepeat', 'may')]
  if (all.length === 0) return null
  return (
    <Notice tone="warning">
      <div class="stack">
        {all}
        <p>
          The workflow begins again, with new idempotency keys. What it does outside, such as a payment, can
          happen twice.
        </p>
      </div>
    </Notice>
  )
}
