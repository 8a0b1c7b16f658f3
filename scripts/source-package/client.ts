export * from '../../runtime/addons/web/client.ts'
