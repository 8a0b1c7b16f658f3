/** The shop in a process that can be killed. */

import pg from 'pg'
import { postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { openShop } from './shop.ts'

await openShop(JSON.parse(process.argv[2]!), await postgresOutbox(new pg.Pool()))
process.stdout.write('ready\n')
