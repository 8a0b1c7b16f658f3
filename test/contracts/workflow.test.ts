import { localFixture, remoteFixture } from './client-fixtures.ts'
import { workflowContract } from './workflow.contract.ts'

workflowContract('in this process', localFixture)
workflowContract('through the data directory', remoteFixture)
