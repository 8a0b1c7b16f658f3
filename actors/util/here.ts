/**
 * The location of this module, from which packages are resolved. A bundler may turn it into CommonJS, which has no `import.meta.url`.
 * Under `node -e`, `__filename` is a global with the value `[eval]`.
 */
export const here: string =
  typeof __filename === 'string' && !__filename.startsWith('[') ? __filename : import.meta.url
