/** The application's side of an outbox: handles that validate commands, and write them in the application's transaction. */

import type { AnyActorLogic, EventFromLogic, InputFrom } from 'xstate'
import { refuseOption } from '#actors/contract/queues.ts'
import { SetupError } from '#actors/errors/errors.ts'
import { type LimitOptions, limitsWith, TIMEOUT_MS_MAX } from '#actors/limits/limits.ts'
import { addressOf } from '#actors/model/address.ts'
import { behaviorOf } from '#actors/model/behavior-of.ts'
import type { Command } from '#actors/model/command.ts'
import { A_DURATION, type Duration, toMs } from '#actors/options/duration.ts'
import { OptionNames } from '#actors/options/option-names.ts'
import { A_TIME, type Time, toDate } from '#actors/options/time.ts'
import type { ActorDefinition } from '#machines/index.ts'
import {
  endCommand,
  messageCommand,
  type Sender,
  startCommand,
  type Target,
  withStart,
} from '#runtime/core/handle/admission.ts'
import { callOptions } from '#runtime/core/handle/call-options.ts'
import type { Sendable } from '#runtime/core/handle/types.ts'
import { activeTrace } from '#runtime/core/observe/tracing.ts'
import { mintLastingId } from '#runtime/core/util/command-id.ts'
import { quietLogger } from '#runtime/core/util/default-logger.ts'
import { type Outbox, type OutboxStatus, outboxDatabase } from '../database.ts'
import { encodeCommand } from '../encoding.ts'
import {
  asPool,
  asTransaction,
  isTypeOrmWithoutTransaction,
  type OutboxTransaction,
  type Queryable,
} from './drivers.ts'
import { DEFAULT_TABLE, OutboxTable } from './table.ts'

export interface PostgresOutboxOptions {
  /** `name` or `schema.name`. Each data directory or cluster needs a table of its own. Default: `perdure_outbox`. */
  readonly table?: string
  /** Create the table if it is missing. Set it to `false` if your own migration runs `outboxSchema()`. Default: on. */
  readonly createTable?: boolean
  /** How long a runtime waits after it has found no rows. Default: 50 ms. */
  readonly pollMs?: Duration
  /** How long delivered rows stay. Default: 7 days. */
  readonly retainMs?: Duration
  /**
   * Only one data directory or cluster delivers a table at a time. If another one is delivering this table, it must be
   * silent for this long before this runtime takes over. Default: 1 minute.
   */
  readonly takeoverMs?: Duration
  /** The runtime's limits for events, inputs and blobs, if you have changed them. */
  readonly limits?: Pick<LimitOptions, 'payloadBytesMax' | 'blobBytesMax'>
}

/**
 * An outbox, which is a PostgreSQL table of commands for actors. Pass it to `createRuntime` as `outbox`, and the
 * runtime delivers the commands.
 */
export interface PostgresOutbox extends Outbox {
  /**
   * Returns an object whose `actor` method gives handles that write their commands to the outbox within this
   * transaction.
   */
  in(transaction: OutboxTransaction): {
    actor<L extends AnyActorLogic, S>(definition: ActorDefinition<L, S>, key: string): OutboxHandle<L>
  }
  /** Counts the rows that are committed but not delivered yet. */
  status(): Promise<OutboxStatus>
  /**
   * Marks the rows that were delivered since the given time to be delivered again, and resolves with their number. Call
   * it after you have restored the runtime from a backup.
   */
  redeliver(options: { since: Time }): Promise<number>
}

/**
 * A handle that writes commands for one actor to the outbox. Each method resolves with the command's id once the row is
 * written. The actor gets the command later.
 */
export interface OutboxHandle<L extends AnyActorLogic> {
  /**
   * Writes a row that starts the actor.
   * @example
   * await outbox.in(transaction).actor(order, 'o-1').start({ amount: 900 })
   */
  start(input: InputFrom<L>, options?: { id?: string }): Promise<{ id: string }>
  /**
   * Writes a row that sends an event. `delayMs` counts from the time at which the runtime delivers the row.
   * @example
   * await outbox.in(transaction).actor(order, 'o-1').send({ type: 'APPROVE', by: 'ann' })
   */
  send(
    event: Sendable<EventFromLogic<L>>,
    options?: { id?: string; start?: InputFrom<L>; delayMs?: Duration },
  ): Promise<{ id: string }>
  /**
   * Writes a row that cancels the actor.
   * @example
   * await outbox.in(transaction).actor(order, 'o-1').cancel('the customer withdrew')
   */
  cancel(reason: string, options?: { id?: string }): Promise<{ id: string }>
}

const OPTIONS = new OptionNames<PostgresOutboxOptions>('postgresOutbox', {
  table: true,
  createTable: true,
  pollMs: true,
  retainMs: true,
  takeoverMs: true,
  limits: true,
})

const START_OPTIONS = new OptionNames<{ id?: string }>(
  'start',
  { id: true },
  {
    refused: {
      until: "the actor starts after the commit; then use 'waitFor' of the runtime's handle",
      delayMs: "use 'send' with 'start' and 'delayMs'",
    },
  },
)

/**
 * Opens a transactional outbox in PostgreSQL, using a pool of `pg` or postgres.js. With the outbox, your application
 * writes starts and events in the same transaction as its own rows, so that either both are committed or neither is.
 * @throws SetupError for invalid options or a missing table, and the errors of the pool.
 * @example
 * const outbox = await postgresOutbox(pool)
 * const runtime = await createRuntime({ actors: [order], outbox })
 */
export async function postgresOutbox(
  pool: Queryable | { readonly unsafe: unknown },
  options: PostgresOutboxOptions = {},
): Promise<PostgresOutbox> {
  const logger = quietLogger()
  OPTIONS.assertForSetup(options, logger)
  const connections =
    asPool(pool) ??
    refuse(
      'postgresOutbox takes a pool, such as new pg.Pool() or postgres(), and not an ORM, a single client or a URL',
    )
  const { table: name = DEFAULT_TABLE, createTable = true, pollMs = 50, retainMs = '7d' } = options
  const limits = limitsWith(options.limits, logger)
  // The writer has no runtime that it could ask whether an actor remembers a command id, so no command counts as a
  // repeat here.
  const service: Sender = { limits, logger, mintId: mintLastingId, remembers: () => false }
  const table = new OutboxTable(connections, {
    table: name,
    pollMs: msOf('pollMs', pollMs),
    retainMs: msOf('retainMs', retainMs),
    takeoverMs: msOf('takeoverMs', options.takeoverMs ?? '1m'),
  })
  if (!(await table.exists())) {
    if (!createTable)
      refuse(`the table ${name} does not exist: run the statements of outboxSchema() in a migration`)
    await table.create()
  }
  let hasWarned = false
  return {
    [outboxDatabase]: table,
    in(transaction) {
      const client = asTransaction(transaction)
      if (client === undefined || transaction === pool)
        refuse(
          'outbox.in takes the client of a transaction, as from pool.connect(), or a transaction of Drizzle, Kysely, Knex, Prisma or postgres.js; a pool would commit the row by itself',
        )
      if (!hasWarned && isTypeOrmWithoutTransaction(transaction)) {
        hasWarned = true
        logger.warn(
          { table: name },
          "outbox.in got TypeORM's DataSource, or a manager outside a transaction, so its rows survive a rollback: pass the manager that dataSource.transaction() gives you",
        )
      }
      return {
        actor: (definition, key) =>
          handleOn(
            { behavior: behaviorOf(definition), address: addressOf(definition.type, key), service },
            table,
            client,
          ),
      }
    },
    status: () => table.status(),
    async redeliver({ since }) {
      return table.redeliver(toDate(since) ?? refuseOption('since', A_TIME, since))
    },
  }
}

function handleOn<L extends AnyActorLogic>(
  to: Target,
  table: OutboxTable,
  client: Queryable,
): OutboxHandle<L> {
  const { address, service } = to
  const row = { address, version: to.behavior.version }
  const encode = (command: Command) => encodeCommand(command, service.limits)
  // A command is a promise while an asynchronous schema checks it, and its encoding is a promise while its blobs are
  // read. Even then, `write` queues its first statement before it awaits anything, so the rows keep the order of the
  // calls.
  const write = async (command: Command | Promise<Command>) => {
    const encoded = command instanceof Promise ? command.then(encode) : encode(command)
    await (encoded instanceof Promise
      ? table.insertLater(client, row, encoded)
      : table.insert(client, row, encoded))
    return { id: (await command).commandId }
  }
  return {
    async start(input, options = {}) {
      START_OPTIONS.assertForCall(options, address, service.logger)
      return write(startCommand(to, input, { id: options.id, trace: activeTrace() }))
    },
    async send(event, options = {}) {
      callOptions.send.assertForCall(options, address, service.logger)
      return write(messageCommand(to, event, withStart(to, { trace: activeTrace(), ...options })))
    },
    async cancel(reason, options = {}) {
      callOptions.cancel.assertForCall(options, address, service.logger)
      return write(endCommand('cancel', to, reason, { id: options.id, trace: activeTrace() }))
    },
  }
}

function msOf(option: string, duration: Duration): number {
  const ms: unknown = toMs(duration)
  if (typeof ms === 'number' && ms > 0 && ms <= TIMEOUT_MS_MAX) return ms
  return refuseOption(
    option,
    `${A_DURATION}, above 0 and up to 10 years`,
    typeof ms === 'string' ? ms : duration,
  )
}

function refuse(message: string): never {
  throw new SetupError('InvalidDefinition', message)
}
