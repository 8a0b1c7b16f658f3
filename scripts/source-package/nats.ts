export * from '../../runtime/addons/source/index.ts'
