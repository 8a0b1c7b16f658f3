export * from '../../runtime/addons/outbox/postgres/index.ts'
