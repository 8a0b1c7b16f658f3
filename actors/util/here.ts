/** The location of this module, from which packages are resolved. A bundler may turn it into CommonJS, which has no `import.meta.url`. */
export const here: string = typeof __filename === 'string' ? __filename : import.meta.url
