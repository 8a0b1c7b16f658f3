import { localFixture, remoteFixture } from './client-fixtures.js'
import { workflowContract } from './workflow.contract.js'

workflowContract('in this process', localFixture)
workflowContract('through the data directory', remoteFixture)
