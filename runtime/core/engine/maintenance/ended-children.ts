/**
 * Warns of an actor that never ends and piles up ended children. A child is deleted only together with its root, so
 * neither `retainMs` nor `keep` bounds such a tree, although the definition asks for a bound.
 */

import { type Address, rootOf, typeOf } from '#actors/model/address.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { Behavior } from '#actors/model/definition.ts'
import { warnOnce } from '#actors/options/option-names.ts'
import { lacksFinalState } from '#machines/index.ts'
import type { Extension } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import type { ShardOptions } from '../ports/shard-options.ts'

type Deps = Pick<ShardOptions, 'journal' | 'clock' | 'logger'>

/** The number of ended children from which a root is reported. */
const CHILDREN_MIN = 100
/** A check reads the journal, so only one in this many ended children causes a check. */
const CHECK_EVERY = 32
/** A root that could end, such as a workflow, counts as never ending once it has run for this long. */
const LASTING_MS = 30 * 24 * 3_600_000

export class EndedChildrenWarning implements Extension {
  readonly #deps: Deps
  readonly #warnedTypes = new Set<string>()
  /** The number of ended children so far whose parent may have `CHILDREN_MIN` of them. */
  #candidates = 0

  constructor(deps: Deps) {
    this.#deps = deps
  }

  committed(_commit: Commit, open: OpenCommit): void {
    for (const { record, binding } of open.instances.values()) {
      const { child, status, address } = record
      if (child === undefined || status === 'active') continue
      // Each child has its own epoch, or its own task within an `each`. Low numbers mean that it has few elder
      // siblings.
      if (child.token.epoch + child.token.task < CHILDREN_MIN) continue
      const { type, retainMs, keep } = binding.behavior
      if ((retainMs ?? keep) === undefined || this.#warnedTypes.has(type)) continue
      if (this.#candidates++ % CHECK_EVERY === 0) this.#check(rootOf(address), binding.behavior)
    }
  }

  #check(root: Address, definition: Behavior): void {
    if (!this.#neverEnds(root, definition) || !this.#hasManyEndedChildren(root)) return
    const type = typeOf(root)
    this.#warnedTypes.add(type)
    const message =
      `an actor of type '${type}' keeps running, and its ended children pile up: neither 'retainMs' nor 'keep' deletes ` +
      "a child before its root. Start such work with 'starts', as actors of a type that has its own 'retainMs'"
    warnOnce(`endedChildren.${type}`, message, { type, actor: root }, this.#deps.logger)
  }

  #neverEnds(root: Address, { logic }: Behavior): boolean {
    const { journal, clock } = this.#deps
    const record = journal.read(root)?.record
    if (record?.status !== 'active') return false
    return lacksFinalState(logic) || clock.now() - journal.startedAt(record) >= LASTING_MS
  }

  #hasManyEndedChildren(root: Address): boolean {
    const prefix = `${root}/`
    const page = this.#deps.journal.list({ after: prefix, limit: 2 * CHILDREN_MIN })
    const ended = page.filter(({ address, status }) => address.startsWith(prefix) && status !== 'active')
    return ended.length >= CHILDREN_MIN
  }
}
