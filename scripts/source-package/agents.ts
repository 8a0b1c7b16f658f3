export * from '../../machines/agent/index.ts'
