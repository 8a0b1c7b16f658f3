export * from '../../runtime/addons/web/react.ts'
