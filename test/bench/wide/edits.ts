/** The rows for edits that reach waiting actors. Each deploy's time includes the restart and the deploy pass. */
import { writeFileSync } from 'node:fs'
import { claimWith, type Edits } from './edited-actors.ts'
import { type Group, times, until } from './survey.ts'

/** For a TypeScript module, the command line would register tsx, which slows all later commands of its process. */
function writeModule(path: string, made: Edits): string {
  const [url, argument] = [import.meta.resolve('./edited-actors.ts'), made].map(value =>
    JSON.stringify(value),
  )
  writeFileSync(path, `import { claimWith } from ${url}\nexport const actors = [claimWith(${argument})]\n`)
  return path
}

export const edits: Group = {
  name: 'edits',
  size: 150,
  async run(survey, size) {
    const start = 'a start'
    let made: Edits = {}
    let claim = claimWith(made)
    const claimOf = (n: number) => survey.runtime.actor(claim, `c-${n}`)
    const deploy = (name: string, edit: Edits) => {
      made = { ...made, ...edit }
      claim = claimWith(made)
      return survey.measure(`${name}, for each actor`, size, () => survey.deploy([claim]), start)
    }
    await survey.restart([claim])
    await survey.measure(start, size, () => times(size, n => claimOf(n).start({ cents: n })))
    await times(size, n => claimOf(n).send({ type: 'PAY', cents: n }, { delayMs: '1d' }))
    await deploy('a deploy without an edit', {})
    const module = writeModule(`${survey.path}.mjs`, { isRenamed: true, hasFee: true, hasTimer: true })
    const verify = () => survey.command('verify', survey.path, '--actors', module, '--waiting')
    await survey.measure('perdure verify --waiting, for each actor', size, verify, start)
    await deploy('a deploy of renames', { isRenamed: true })
    await deploy('a deploy of a field', { hasFee: true })
    const note = () => times(size, n => claimOf(n).send({ type: 'NOTE' }))
    await survey.measure('the first event after an edit', size, note, start)
    await deploy('a deploy of a timer', { hasTimer: true })
    const fitting = claim
    await deploy('a deploy that a stored event does not fit', { needsCurrency: true })
    await deploy('a restart with suspended actors', {})
    async function rollBack(): Promise<void> {
      await survey.deploy([fitting])
      await until(async () => (await survey.runtime.api.problems()).problems.length === 0)
    }
    await survey.measure('the rollback of that deploy, for each actor', size, rollBack, start)
  },
}
