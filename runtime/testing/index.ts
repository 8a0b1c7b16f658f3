/** `perdure/testing`: a real runtime on a real journal, with virtual time. */
export { type NatsServer, type NatsServerOptions, startNatsServer } from './nats-server.js'
export {
  createTestRuntime,
  type TestCall,
  type TestRuntime,
  type TestRuntimeOptions,
} from './test-runtime.js'
