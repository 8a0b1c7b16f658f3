/** The files of the built page by name, gzipped and in base64. scripts/bundle-console.mjs writes the module. */
export declare const files: ReadonlyMap<string, string>
