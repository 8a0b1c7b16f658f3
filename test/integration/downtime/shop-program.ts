/** The shop in a process that can be killed. */
import { postgresOutbox } from 'perdure/postgres'
import pg from 'pg'
import { openShop } from './shop.js'

await openShop(JSON.parse(process.argv[2]!), await postgresOutbox(new pg.Pool()))
process.stdout.write('ready\n')
