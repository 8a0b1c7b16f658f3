/** Runs the contract of blobs against a runtime in this process, and through its control socket. */
import { clientBlobsContract } from '#test/contracts/client-blobs.contract.ts'
import { localFixture, remoteFixture } from '#test/contracts/client-fixtures.ts'

clientBlobsContract('in this process', localFixture)
clientBlobsContract('through the control socket', remoteFixture)
