/** The options of `npm run import`. Those that describe the file are the training's. */
import { z } from 'zod'
import { time } from '../../service/intake/fields.ts'
import { type FileSettings, Flags, parseFlags, readFileSettings } from '../options.ts'

export const usage = `Usage: npm run import -- FILE --url URL [options]

Loads the history in a file of orders into the profiles of a running service, in place of the last import.
It creates no order, and is safe to repeat. It needs the service's STAFF_TOKEN and SIGNAL_KEY in the environment.

  --url URL        the service, as in http://127.0.0.1:3000
  --before DATE    when the service got its first real order, in UTC. The file's orders from then on are left out
                   (default: only those whose ids the service has)
  --replace        take a file that has less than the last one, and drop the imported history that it lacks.
                   This also brings back the erased customers that the file still has

As for npm run train: --signals, --columns, --fraud-label, --encoding, --decimal-mark, --label-delay and --as-of,
and the settings CURRENCY, AMOUNT_SCALE and IGNORED_VALUES. --inputs has no effect.`

const ImportFlags = Flags.pick({
  signals: true,
  inputs: true,
  columns: true,
  'fraud-label': true,
  encoding: true,
  'decimal-mark': true,
  'label-delay': true,
  'as-of': true,
}).extend({
  url: z.url({ protocol: /^https?$/, error: "expected the service's URL, as in http://127.0.0.1:3000" }),
  before: time.optional(),
  replace: z.boolean().default(false),
})

export type ImportOptions = z.infer<typeof ImportFlags> &
  FileSettings & {
    readonly source: string
    readonly token?: string
    readonly signalKey?: string
  }

/** Undefined if help is asked for. @throws if an option is wrong */
export function readImportOptions(args: string[], env: NodeJS.ProcessEnv): ImportOptions | undefined {
  if (args.includes('--help') || args.includes('-h')) return undefined
  return {
    ...parseFlags(args, ImportFlags, `expected one FILE\n\n${usage}`),
    ...readFileSettings(env),
    // `--inputs` is accepted as in the training, but profiles store no risk inputs.
    inputs: [],
    token: env.STAFF_TOKEN?.trim() || undefined,
    signalKey: env.SIGNAL_KEY?.trim() || undefined,
  }
}
