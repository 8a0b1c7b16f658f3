/**
 * Shows the progress of a demo: a bar on a terminal, otherwise a line for each quarter.
 */
import { SingleBar } from 'cli-progress'
import type { DemoProgress } from './demo.ts'
import { plain } from './plain-text.ts'

const lineEveryPercent = 25
const barEveryMs = 100

/** The output, such as standard output. */
export interface Screen {
  readonly isTTY?: boolean
  write(text: string): unknown
}

export function showProgress(screen: Screen & NodeJS.WritableStream): DemoProgress {
  return screen.isTTY === true ? new Bar(screen) : new Lines(screen)
}

type ProgressState = Parameters<DemoProgress['update']>[0]

class Bar implements DemoProgress {
  readonly #bar: SingleBar
  readonly #screen: Screen
  #nextAt = 0

  constructor(screen: Screen & NodeJS.WritableStream) {
    this.#screen = screen
    this.#bar = new SingleBar({
      stream: screen,
      format:
        '{bar} {percentage} % | {orders} orders | {commands} commands applied | {kills} kills | {duration_formatted}',
      barsize: 30,
      hideCursor: true,
      clearOnComplete: true,
      gracefulExit: false,
    })
  }

  begin(title: string): void {
    this.#screen.write(`${plain(title)}\n`)
    this.#bar.start(100, 0, { orders: 0, commands: 0, kills: 0 })
  }

  update({ progress, ...fields }: ProgressState): void {
    if (performance.now() < this.#nextAt) return
    this.#nextAt = performance.now() + barEveryMs
    this.#bar.update(Math.floor(progress * 100), fields)
  }

  stop(): void {
    this.#bar.stop()
  }
}

class Lines implements DemoProgress {
  readonly #screen: Screen
  #shown = 0

  constructor(screen: Screen) {
    this.#screen = screen
  }

  begin(title: string): void {
    this.#screen.write(`${plain(title)}\n`)
    this.#shown = 0
  }

  update({ progress, orders, commands, kills }: ProgressState): void {
    const percent = Math.floor((progress * 100) / lineEveryPercent) * lineEveryPercent
    // A small run has sent everything before the first reply, and has no progress to show.
    if (percent <= this.#shown || commands === 0) return
    this.#shown = percent
    this.#screen.write(
      `${percent} %: ${orders} orders, ${commands} commands applied, ${kills} ${kills === 1 ? 'kill' : 'kills'}\n`,
    )
  }

  stop(): void {}
}
