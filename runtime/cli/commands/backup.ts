/**
 * `perdure backup` and `perdure restore`: copies a journal, and makes a data directory from a copy.
 */
import { resolve } from 'node:path'
import { Command } from 'commander'
import type { BackupReply } from '../../../actors/contract/views.js'
import { nonEmpty } from '../input/arguments.js'
import { withHelp } from '../input/with-help.js'
import { interruptible } from '../output/interruption.js'
import { printJson, printLine } from '../output/output.js'
import { type SourceFlags, withApi, withSourceOptions } from '../sources/source.js'

interface Flags extends SourceFlags {
  readonly json?: boolean
}

export function backupCommand(): Command {
  const command = new Command('backup')
    .summary('copy the journal of a running runtime')
    .description(
      'Copy a consistent state of the journal to a new or empty directory, while the runtime continues to work. Works on a stopped runtime too.',
    )
    .argument('<dir>', 'the new directory, on the machine of the runtime', nonEmpty)
    .action(backup)
  return withHelp(withSourceOptions(command), [
    'backup ./backups/monday',
    'backup /var/backups/orders-1 --path ./data --json',
  ])
}

export function restoreCommand(): Command {
  const command = new Command('restore')
    .summary('make a data directory from a backup')
    .description(
      'Check every commit in a backup, and make a data directory from it. A runtime continues from there: activities ' +
        'that were pending run again, with the same idempotency keys. Never run it at the same time as the original.',
    )
    .argument('<backup>', "what 'perdure backup' wrote", nonEmpty)
    .argument('<dir>', 'a new or empty directory', nonEmpty)
    .option('--json', 'print JSON instead of text')
    .action(restore)
  return withHelp(command, [
    'restore ./backups/monday ./restored && perdure run ./orders.js --path ./restored',
  ])
}

async function backup(dir: string, flags: Flags): Promise<void> {
  const to = resolve(dir)
  const reply = await withApi(flags, api => api.backup({ to }))
  report({ ...reply, to }, flags)
}

async function restore(from: string, dir: string, flags: { readonly json?: boolean }): Promise<void> {
  const to = resolve(dir)
  const { restoreJournal } = await import('../../../journal/index.js')
  const { position, bytes } = await interruptible(signal => restoreJournal(resolve(from), to, { signal }))
  report({ to, position, bytes }, flags)
}

function report(reply: BackupReply, { json }: { readonly json?: boolean }): void {
  if (json) return printJson(reply)
  const { to, position, bytes } = reply
  printLine(`${to} contains everything up to position ${position} (${bytes.toLocaleString('en')} bytes)`)
}
