/** A program that starts a server, prints its pid and store directory, and runs until it is killed. */
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'

const { pid, storeDir } = await startNatsServer()
process.stdout.write(JSON.stringify({ pid, storeDir }))
setInterval(() => {}, 60_000)
