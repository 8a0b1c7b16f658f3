export * from '../../runtime/tools/testing/index.ts'
