/**
 * Libraries such as nanoid fill a large buffer with random bytes, and hand them out piece by piece. If a step makes them fill it, the
 * rest of the process would get that step's bytes, and the same again after each replay. So a large buffer gets real bytes when the
 * step ends.
 *
 * Invariant: an actor that keeps such a buffer for itself always sees the bytes of its step. What a step's result refers to is left as
 * it is. A workflow's variables cannot be seen, so its buffers get their bytes back whenever its body runs.
 */
import { randomFillSync } from 'node:crypto'
import { types } from 'node:util'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import { callSites, fileText, lineStartsIn, offsetInFile } from './call-sites.ts'

/** Larger than keys and ids; the smallest pool of nanoid. */
const POOL_BYTES_MIN = 128
/**
 * At the end of a step, this many of a workflow's newest buffers get real bytes, and as many of its largest. Any others
 * are taken to be the workflow's own, because pools are few and large.
 */
const BUFFERS_MAX = 16

/** The real `randomFillSync`, read before platform-sources.ts wraps it. */
const fillReally = randomFillSync

/**
 * Returns a truly random seed, for a window whose result is dropped. If a library keeps values from that window, they
 * then differ in each process.
 */
export function unrepeatableSeed(): number {
  return fillReally(new Uint32Array(1))[0]!
}

/** A buffer whose contents are exchanged: the workflow sees `inStep`, and all other code sees `outside`. */
interface Exchanged {
  readonly bytes: Uint8Array
  readonly inStep: Uint8Array
  readonly outside: Uint8Array
}

/** The exchanged buffers of each workflow's body. */
let exchanged: WeakMap<object, readonly Exchanged[]> | undefined

/** A way in which a step may have filled a pool. */
interface PoolKind {
  readonly warning: string
  count: number
  firstStack?: string | undefined
}

const ADVICE = 'use crypto.randomUUID() in an actor, or make the id in a step or an activity'
const bytePools: PoolKind = {
  warning:
    'an actor has filled a large buffer with random bytes. If that is the pool of a library such as nanoid, its ids differ in a replay: ' +
    `${ADVICE}. Outside of actors the buffer has real random bytes`,
  count: 0,
}
const fractionPools: PoolKind = {
  warning:
    `an actor has called Math.random ${POOL_BYTES_MIN} times or more. If a library keeps these values in a pool, ` +
    `its ids repeat after a replay, also outside of actors: ${ADVICE}`,
  count: 0,
}
const unknownCallers: PoolKind = {
  warning:
    'an actor has filled a Buffer with random bytes from a file that was deleted, replaced or transformed, or cannot be read. ' +
    `If that is nanoid 6, its ids may repeat after a replay, also outside of actors: ${ADVICE}`,
  count: 0,
}
const kinds = [bytePools, fractionPools, unknownCallers]
let fractionSource: object | undefined
let fractions = 0

function note(kind: PoolKind): void {
  kind.firstStack ??= new Error('random values were drawn here').stack
  kind.count++
}

/**
 * Counts a step's calls of `Math.random`. Where the values go cannot be seen, so many calls only cause a warning.
 * @param source the step's generator of random bits, by which a new step is recognized
 */
export function noteFraction(source: object): void {
  fractions = source === fractionSource ? fractions + 1 : 1
  fractionSource = source
  if (fractions === POOL_BYTES_MIN) note(fractionPools)
}

/** The large buffers that have the bytes of the running step. */
export class FilledBuffers {
  #all: Uint8Array[] = []

  /** Adds a buffer that a step has filled to its list, if it is large. */
  static noting(list: FilledBuffers | undefined, bytes: Uint8Array): FilledBuffers | undefined {
    if (bytes.length < POOL_BYTES_MIN) return list
    bytePools.firstStack ??= new Error('a large buffer was filled here').stack
    const filled = list ?? new FilledBuffers()
    // A buffer that is filled again replaces its earlier entry. Only a short list is searched for that entry, so that
    // filling many buffers does not take quadratic time.
    const isSame = (candidate: Uint8Array) =>
      candidate.buffer === bytes.buffer &&
      candidate.byteOffset === bytes.byteOffset &&
      candidate.length <= bytes.length
    if (filled.#all.length <= 2 * BUFFERS_MAX)
      filled.#all = filled.#all.filter(candidate => !isSame(candidate))
    filled.#all.push(bytes)
    return filled
  }

  /** Gives the buffers of a workflow the bytes that it has last seen, unless somebody has written to them since. */
  static resuming(list: FilledBuffers | undefined, body: object): FilledBuffers | undefined {
    const kept = exchanged?.get(body)
    if (kept === undefined) return list
    exchanged?.delete(body)
    const filled = list ?? new FilledBuffers()
    // Buffers may overlap, so the exchanges are undone from the last.
    for (const { bytes, inStep, outside } of kept.toReversed()) {
      if (bytes.length === 0 || Buffer.compare(bytes, outside) !== 0) continue
      bytes.set(inStep)
      filled.#all.unshift(bytes)
    }
    return filled
  }

  /**
   * Fills the buffers with real random bytes at the end of a step, except for the parts that `result` refers to.
   * @param body the body of the workflow that has run, if any
   */
  refill(result: unknown, body: object | undefined): void {
    // The result may refer to a part of a buffer. Those parts are saved here, and written back after the refill.
    const held = viewsIn(result).map(view => [view, view.slice()] as const)
    const pools = body === undefined ? this.#all : likelyPools(this.#all)
    const changes = pools.flatMap(bytes => {
      // A buffer that has been transferred since it was filled is empty.
      if (bytes.length === 0) return []
      const inStep = new Uint8Array(bytes)
      fillReally(bytes)
      for (const [view, content] of held) if (view.buffer === bytes.buffer) view.set(content)
      return Buffer.compare(bytes, inStep) === 0 ? [] : [{ bytes, inStep, outside: new Uint8Array(bytes) }]
    })
    if (changes.length === 0) return
    bytePools.count++
    if (body === undefined) return
    exchanged ??= new WeakMap()
    exchanged.set(body, changes)
  }
}

/** Returns the newest and the largest buffers, in the order in which they were filled. */
function likelyPools(all: readonly Uint8Array[]): readonly Uint8Array[] {
  const largest = new Set(all.toSorted((a, b) => a.length - b.length).slice(-BUFFERS_MAX))
  return all.filter((bytes, index) => index >= all.length - BUFFERS_MAX || largest.has(bytes))
}

/** What precedes and follows the call by which nanoid 6 fills its pool. Both texts outlast a minifier. */
const BEFORE_POOL_FILL = 'Wrong ID size'
const TO_STRING = /\.toString\(.latin1.\)/
const AFTER_POOL_FILL = new RegExp(`^(?:(?!${BEFORE_POOL_FILL}).)*${TO_STRING.source}`, 's')
const FILL = 'getRandomValues'
const NEAR_CHARACTERS = 1_000
const poolFills = new BoundedMap<string, boolean>(1_000)

/**
 * Whether the caller of `callee` makes a string of the bytes at once and hands that out piece by piece, as nanoid does
 * from version 6 on. A string cannot be refilled, so it must never get the bytes of a step. A true result is also
 * counted, so that `PoolWarning` reports it.
 */
export function fillsStringPool(view: unknown, callee: (view: never) => unknown): boolean {
  if (!Buffer.isBuffer(view)) return false
  const sites = callSites(callee, 2)
  const key = sites.map(at => `${at.getFileName()}:${at.getLineNumber()}:${at.getColumnNumber()}`).join()
  if (!(poolFills.get(key) ?? poolFills.keep(key, isPoolFill(sites)))) return false
  note(bytePools)
  return true
}

/**
 * Returns whether the source around a call is that of nanoid's pool.
 * @param sites the call of `getRandomValues`, and the call of the function that makes it
 */
function isPoolFill(sites: readonly NodeJS.CallSite[]): boolean {
  const [call, outer] = sites
  if (call === undefined) return false
  const file = call.getFileName() ?? ''
  const text = fileText(file)
  const isNanoid = /[\\/]nanoid[\\/]/.test(file)
  // A bundler's development server evaluates each module under a name that is no readable file, so only the name can
  // tell.
  if (text === '' && isNanoid) return true
  const lineStarts = lineStartsIn(text)
  const around = (site: NodeJS.CallSite, characters: number): [string, string] => {
    const at = offsetInFile(site, lineStarts)
    return [text.slice(Math.max(0, at - characters), at), text.slice(at, at + characters)]
  }
  // If the call is not at its position, a loader has transformed the file, as tsx does for CommonJS. The whole text is
  // then searched, instead of the text around the call.
  if (
    !around(call, 2 * FILL.length)
      .join('')
      .includes(FILL)
  ) {
    // TypeScript that calls `getRandomValues` itself is the program's own code, and needs no warning.
    const isOwnSource = /\.[cm]?tsx?$/.test(file) && text.includes(FILL)
    if (!isNanoid && !isOwnSource) note(unknownCallers)
    // nanoid's function `random` fills a buffer too, but keeps no pool.
    return text.includes(BEFORE_POOL_FILL) && TO_STRING.test(text) && outer?.getFunctionName() !== 'random'
  }
  return sites.some(site => {
    const [before, after] = around(site, NEAR_CHARACTERS)
    return site.getFileName() === file && before.includes(BEFORE_POOL_FILL) && AFTER_POOL_FILL.test(after)
  })
}

/** The bytes that can be reached from a value, without calling its getters. */
function viewsIn(value: unknown): Uint8Array[] {
  const views: Uint8Array[] = []
  const found = new Set([value])
  // The loop also visits the values that it adds to `found`, each of them once.
  for (const pool of found) {
    if (typeof pool !== 'object' || pool === null) continue
    if (ArrayBuffer.isView(pool)) {
      if (pool.byteLength > 0) views.push(new Uint8Array(pool.buffer, pool.byteOffset, pool.byteLength))
    } else if (types.isArrayBuffer(pool)) {
      if (pool.byteLength > 0) views.push(new Uint8Array(pool))
    } else if (types.isMap(pool) || types.isSet(pool)) for (const entry of pool.entries()) found.add(entry)
    else for (const { value } of Object.values(Object.getOwnPropertyDescriptors(pool))) found.add(value)
  }
  return views
}

/** Calls `warn` once for each kind of pool, at the first `check` after one was filled. */
export class PoolWarning {
  /** The counts at its creation; infinite once it has warned. */
  readonly #before = new Map(kinds.map(kind => [kind, kind.count]))
  readonly #warn: (fields: object, message: string) => void

  constructor(warn: (fields: object, message: string) => void) {
    this.#warn = warn
  }

  check(): void {
    for (const kind of kinds) {
      if (kind.count <= (this.#before.get(kind) ?? 0)) continue
      this.#before.set(kind, Number.POSITIVE_INFINITY)
      this.#warn({ stack: kind.firstStack }, kind.warning)
    }
  }
}
