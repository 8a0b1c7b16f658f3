/**
 * Prints the results of a run: each file's CPU time and each failure's name as they come, then the output of the failed files, all failures
 * with location and reason, and finally the counts. The failures come last, because CI may keep only the end.
 */
import { openSync, writeSync } from 'node:fs'

const PROGRESS_EVERY_MS = 60_000
/** Log lines from runtimes under test, about failures that the tests provoke. */
const LOGGED = /^\{"level":/
/** Lines of output shown for a failed file. */
const WRITTEN_LINES_MAX = 30
const LINE_LENGTH_MAX = 300
/** Lines shown from the start and end of a long failure message. */
const REASON_LINES = { first: 40, last: 20 }

const NOT_RUN_LINES_MAX = 10

export class Summary {
  /** Milliseconds by file. */
  #times = {}
  #cpuMs = 0
  #counts = { passed: 0, failed: 0, skipped: 0, todo: 0 }
  #failures = []
  #notRun = []
  #files = new Map()
  #written = new Map()
  #isWrittenShown
  #log
  #progress = setInterval(() => this.#printProgress(), PROGRESS_EVERY_MS).unref()
  #began = performance.now()

  /**
   * @param isWrittenShown show test output immediately, instead of only for failed files
   * @param log path of the file that receives all output
   */
  constructor({ isWrittenShown, log }) {
    this.#isWrittenShown = isWrittenShown
    this.#log = openSync(log, 'w')
  }

  /** Records the result of a test or suite. */
  take(result) {
    if (result.type === 'written') return this.#write(result)
    if (result.type === 'used') return this.#printUse(result)
    const { type, path, isSuite = false, ms } = result
    const [source] = path
    const tests = this.#files.get(source) ?? 0
    if (!isSuite) this.#files.set(source, tests + 1)
    else if (path.length === 1) {
      this.#times[source] = ms
      if (tests === 0 && type === 'passed') this.#fail({ path, why: 'has no test' })
    }
    if (type === 'failed') this.#fail(result)
    else if (type !== 'repeated' && !isSuite) {
      this.#counts[type] += 1
      if (type !== 'passed') this.#notRun.push(result)
    }
  }

  /** Milliseconds by file, for the files since the last call. */
  takeTimes() {
    const times = this.#times
    this.#times = {}
    return times
  }

  /**
   * @param note printed before the counts
   * @returns whether the run passed
   */
  end(note) {
    clearInterval(this.#progress)
    const { passed, failed, skipped, todo } = this.#counts
    if (passed === 0 && failed === 0) this.#fail({ path: ['the run'], why: 'no test passed' })
    this.#printNotRun()
    for (const source of new Set(this.#failures.map(({ path }) => path[0]))) {
      const lines = this.#written.get(source) ?? []
      if (lines.length > 0)
        console.log(`\nlast output of ${source}:\n${lines.map(line => `  ${cut(line)}`).join('\n')}`)
    }
    for (const failure of this.#failures) console.log(`\n${accountOf(failure)}`)
    if (this.#failures.length > 1)
      console.log(
        `\n${this.#failures.map(failure => cut(accountOf(failure).replace(/\s+/g, ' '))).join('\n')}`,
      )
    if (note !== undefined) console.log(`\n${note}`)
    const all = passed + this.#counts.failed + skipped + todo
    const outcome =
      this.#counts.failed === 0 ? `${count(passed)} passed` : `${count(this.#counts.failed)} failed`
    const notRun = skipped > 0 ? `, ${count(skipped)} skipped` : ''
    console.log(
      `\n${count(all)} tests in ${count(this.#files.size)} files, ${outcome}${notRun}, in ${this.#time()} (${seconds(this.#cpuMs)} of CPU)`,
    )
    console.log(`# tests ${all}\n# pass ${passed}\n# fail ${this.#counts.failed}\n# skipped ${skipped}`)
    return this.#failures.length === 0
  }

  /** Names each test in the log. On the terminal, many with the same reason share a line. */
  #printNotRun() {
    const byReason = new Map()
    for (const { type, path, why } of this.#notRun) {
      const line = `${type}: ${nameOf(path)}${why && ` (${why})`}`
      writeSync(this.#log, `${line}\n`)
      const reason = `${path.length === 1 ? 'files' : 'tests'} ${type}${why && ` (${why})`}`
      byReason.set(reason, [...(byReason.get(reason) ?? []), line])
    }
    for (const [reason, lines] of byReason)
      console.log(lines.length > NOT_RUN_LINES_MAX ? `${count(lines.length)} ${reason}` : lines.join('\n'))
  }

  #write({ source, line }) {
    writeSync(this.#log, `${line}\n`)
    if (this.#isWrittenShown && !LOGGED.test(line)) return console.log(line)
    const lines = this.#written.get(source) ?? []
    this.#written.set(source, [...lines, line].slice(-WRITTEN_LINES_MAX))
  }

  #fail(failure) {
    this.#counts.failed += 1
    this.#failures.push(failure)
    console.log(cross(failure.path))
    writeSync(this.#log, `${accountOf(failure)}\n`)
  }

  #printUse({ source, cpuMs }) {
    this.#cpuMs += cpuMs
    const column = ms => (ms / 1_000).toFixed(1).padStart(5)
    console.log(`${column(cpuMs)} s of CPU in ${column(this.#times[source] ?? 0)} s  ${source}`)
  }

  #printProgress() {
    const { passed, failed } = this.#counts
    console.log(`${this.#time()}: ${count(passed)} tests passed, ${count(failed)} failed`)
  }

  #time() {
    return seconds(performance.now() - this.#began)
  }
}

function accountOf({ path, ms, place, why }) {
  const lines = [`${cross(path)}${ms > 1_000 ? ` (${seconds(ms)})` : ''}`]
  if (place !== undefined) lines.push(`  at ${place}`)
  return [...lines, shortened(why).replace(/^(?=.)/gm, '  ')].join('\n')
}

function cross(path) {
  const line = `✖ ${nameOf(path)}`
  return process.stdout.isTTY && !process.env.NO_COLOR ? `\x1b[31m${line}\x1b[39m` : line
}

function shortened(text) {
  const lines = text.split('\n')
  const { first, last } = REASON_LINES
  const left = lines.length - first - last
  return left <= 0 ? text : [...lines.slice(0, first), `… ${left} lines …`, ...lines.slice(-last)].join('\n')
}

function cut(line) {
  return line.length > LINE_LENGTH_MAX ? `${line.slice(0, LINE_LENGTH_MAX)}…` : line
}

function nameOf(path) {
  return path.join(' › ')
}

function count(number) {
  return number.toLocaleString('en')
}

function seconds(ms) {
  return ms < 120_000 ? `${(ms / 1_000).toFixed(1)} s` : `${Math.round(ms / 60_000)} min`
}
