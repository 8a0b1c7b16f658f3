/** Runs the contract of blobs against a runtime in this process, and through its control socket. */
import { clientBlobsContract } from '#test/contracts/client-blobs.contract.js'
import { localFixture, remoteFixture } from '#test/contracts/client-fixtures.js'

clientBlobsContract('in this process', localFixture)
clientBlobsContract('through the control socket', remoteFixture)
