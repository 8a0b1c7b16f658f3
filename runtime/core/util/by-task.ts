/** A map for the tasks of one actor, in order of insertion. Most actors have one task at a time, which needs no `Map`. */
import type { InvocationToken } from '#actors/model/command.ts'

type TaskName = Pick<InvocationToken, 'epoch' | 'task'>

export class ByTask<Item> {
  /** The oldest item. `#epoch` and `#task` are its key. */
  #first: Item | undefined
  #epoch = 0
  #task = 0
  #others: Map<string, Item> | undefined

  get isEmpty(): boolean {
    return this.#first === undefined && this.#others === undefined
  }

  /** Returns all items in a new array. */
  all(): Item[] {
    const first = this.#first === undefined ? [] : [this.#first]
    return this.#others === undefined ? first : [...first, ...this.#others.values()]
  }

  get(epoch: number, task: number): Item | undefined {
    return this.#isFirst(epoch, task) ? this.#first : this.#others?.get(`${epoch}.${task}`)
  }

  set({ epoch, task }: TaskName, item: Item): void {
    if (this.isEmpty || this.#isFirst(epoch, task)) {
      this.#first = item
      this.#epoch = epoch
      this.#task = task
    } else this.#others = (this.#others ?? new Map()).set(`${epoch}.${task}`, item)
  }

  delete({ epoch, task }: TaskName): void {
    if (this.#isFirst(epoch, task)) this.#first = undefined
    else if (this.#others?.delete(`${epoch}.${task}`) === true && this.#others.size === 0)
      this.#others = undefined
  }

  #isFirst(epoch: number, task: number): boolean {
    return this.#first !== undefined && this.#epoch === epoch && this.#task === task
  }
}
