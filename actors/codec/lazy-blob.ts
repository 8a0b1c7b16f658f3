/** A `Blob` or `File` that reads its bytes on demand. It needs nothing of Node.js, so browsers use it too. */

/** Global, because the command line and a program may each load a copy of Perdure. */
const REGISTRY = Symbol.for('perdure.lazyBlobs')
const lazyBlobs: WeakSet<Blob> = Reflect.get(globalThis, REGISTRY) ?? new WeakSet()
Reflect.defineProperty(globalThis, REGISTRY, { value: lazyBlobs })

/**
 * Makes the lazy subclass of `Blob` or `File`. It has the native prototype, but never calls the native constructor,
 * whose internal bytes would be empty. So a function such as `new Blob([part])` cannot silently copy nothing. It
 * converts the object to a string instead, which throws.
 */
function lazyClassOf(Native: typeof Blob | typeof File) {
  class Parent {}
  Object.setPrototypeOf(Parent.prototype, Native.prototype)
  return class StoredBlob extends Parent {
    readonly size: number = 0
    readonly type: string = ''
    readonly #read: () => AsyncIterable<Uint8Array>

    constructor(fields: object, read: () => AsyncIterable<Uint8Array>) {
      super()
      this.#read = read
      Object.freeze(Object.defineProperties(this, Object.getOwnPropertyDescriptors(fields)))
    }

    async bytes(): Promise<Uint8Array<ArrayBuffer>> {
      const bytes = new Uint8Array(this.size)
      let at = 0
      for await (const chunk of this.#read()) {
        bytes.set(chunk, at)
        at += chunk.length
      }
      return bytes
    }

    async arrayBuffer(): Promise<ArrayBuffer> {
      return (await this.bytes()).buffer
    }

    async text(): Promise<string> {
      return new TextDecoder().decode(await this.bytes())
    }

    stream(): ReadableStream<Uint8Array> {
      const chunks = this.#read()[Symbol.asyncIterator]()
      return new ReadableStream({
        type: 'bytes',
        async pull(controller) {
          const { done, value } = await chunks.next()
          // A copy, because the stream takes over the buffer.
          if (done !== true) return controller.enqueue(new Uint8Array(value))
          controller.close()
          // A reader that has brought its own buffer would otherwise wait forever.
          controller.byobRequest?.respond(0)
        },
        cancel: async () => void (await chunks.return?.()),
      })
    }

    textStream(): ReadableStream<string> {
      return this.stream().pipeThrough(new TextDecoderStream() as TransformStream<Uint8Array, string>)
    }

    slice(start = 0, end = this.size, type = ''): Blob {
      // As in a native blob, a negative position counts from the end, and NaN counts as 0.
      const within = (at: number) =>
        Math.max(0, Math.min(this.size, Math.trunc(at < 0 ? this.size + at : at) || 0))
      const [from, size] = [within(start), Math.max(0, within(end) - within(start))]
      return lazyBlob({ size, type: type.toLowerCase() }, () => range(this.#read(), from, size))
    }

    [Symbol.for('nodejs.util.inspect.custom')](
      _depth: number,
      _options: object,
      inspect: (value: object) => string,
    ): string {
      return `${Native.name} ${inspect({ ...this })}`
    }

    override toString(): never {
      throw new TypeError(
        'a stored Blob cannot be part of another Blob, a FormData or a string until it is read: use new Blob([await blob.arrayBuffer()])',
      )
    }
  }
}

const StoredBlob = lazyClassOf(Blob)
const StoredFile = lazyClassOf(File)

export function lazyBlob(fields: object, read: () => AsyncIterable<Uint8Array>): Blob {
  const blob = new ('name' in fields ? StoredFile : StoredBlob)(fields, read) as unknown as Blob
  lazyBlobs.add(blob)
  return blob
}

/** Whether its bytes are not in this process. */
export function isLazy(blob: Blob): boolean {
  return lazyBlobs.has(blob)
}

/** Yields `size` bytes of a stream of chunks, beginning at the offset `from`. */
export async function* range(
  chunks: AsyncIterable<Uint8Array>,
  from: number,
  size: number,
): AsyncGenerator<Uint8Array> {
  let at = 0
  for await (const chunk of chunks) {
    const part = chunk.subarray(Math.max(0, from - at), from + size - at)
    if (part.length > 0) yield part
    at += chunk.length
    if (at >= from + size) return
  }
}
