/** What the contract states about each verb. */
import type { ObjectSchema, Schema } from './schema.js'

/** The body of a request. */
interface Body {
  /** Name of its component in the OpenAPI document. */
  readonly name: string
  /** Input fields in the body. `event` may also be the whole body. */
  readonly fields: readonly string[]
  /** Whether a request may have no body. */
  readonly isOptional?: true
}

export interface HttpForm {
  readonly method: 'GET' | 'POST'
  readonly path: string
  /** A deprecated path of the same verb. Perdure's own clients use it, because runtimes of every version serve it. */
  readonly alias?: string
  /** The input field for the path's parameter `:id` or `:selector`. */
  readonly id?: string
  readonly body?: Body
  /** The field of an answer that holds the result; absent: the result's fields are beside `ok`. */
  readonly reply?: string
  /** Status 201 when the answer has `created: true`, otherwise 200. */
  readonly gives201?: true
  /** Whether `?child=` may name a child of the actor. */
  readonly takesChild?: true
  /** `local`: only on the control socket, because it writes to a path that the caller gives, or is internal. */
  readonly open?: 'local'
}

export interface Verb {
  /** What it does, in a sentence. */
  readonly summary: string
  readonly input: ObjectSchema
  /** For a stream: one item. */
  readonly answer: Schema
  readonly http: HttpForm
  /** It is a command for the actor's inbox, with an id and a trace context. */
  readonly isCommand?: true
  /** It may wait, up to `timeoutMs` or `limits.askTimeoutMs`, and until the caller's signal aborts. */
  readonly waits?: true
  /** It may take up to `limits.waitMsMax`. */
  readonly isLong?: true
  /** It returns items until the caller's signal aborts. `id`: the field of an item after which the stream can be continued. */
  readonly stream?: { readonly event: string; readonly id?: string }
  /** It returns undefined if there is nothing of that name; over HTTP `NotFound`. */
  readonly mayBeMissing?: true
  /**
   * Who answers in a cluster: the owner of the shard of `address` (or of the attempt's `token`), all shards together (merged in
   * `runtime/member/cluster-api.ts`), or the shard's inbox. Absent: it is not available there.
   */
  readonly answeredBy?: 'owner' | 'shards' | 'inbox'
  /** It changes nothing and does not wait, so it may be repeated, also at the next owner. */
  readonly isRead?: true
}
