/** Runs the contract of blobs against a runtime in this process, and through its control socket. */
import { clientBlobsContract } from '../contracts/client-blobs.contract.js'
import { localWorld, remoteWorld } from '../contracts/client-worlds.js'

clientBlobsContract('in this process', localWorld)
clientBlobsContract('through the control socket', remoteWorld)
